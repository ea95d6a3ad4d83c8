//go:build cluster

package console

import (
	"errors"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The list of groups and the timeline use calls that ask the nodes for less. They must say what the full calls say.
func shortCallsAgree(b *browser, c *harness.Cluster) {
	t, ctx, node := b.t, b.t.Context(), adminapi.NewClient(c.Nodes[0].Admin, nil)
	defer node.Close()
	got, err := adminapi.GetLeases.Call(ctx, node, adminapi.LeasesRequest{Ranges: "orders/2,absent/0,images/00,orders/9"})
	must(t, err)
	if len(got) != 2 || got[0].Range != 2 || got[1].Topic != "images" {
		t.Fatalf("got %d ranges, want orders/2 and images/0", len(got))
	}
	for _, l := range got {
		want, err := c.Nodes[0].LeaseDetail(l.Topic, l.Range)
		must(t, err)
		if l.State != "serving" || l.HighWatermark != want.HighWatermark || !slices.Equal(l.Replicas, want.Replicas) {
			t.Errorf("got %+v, want %+v", l.Lease, want.Lease)
		}
	}
	for _, bad := range []string{"", "orders", "orders/-1", "*/0", strings.Repeat("orders/0,", 25) + "orders/1"} {
		_, err := adminapi.GetLeases.Call(ctx, node, adminapi.LeasesRequest{Ranges: bad})
		if e, ok := errors.AsType[*adminapi.Error](err); !ok || e.Code != adminapi.CodeInvalid {
			t.Errorf("%q: got %v, want a refusal", bad, err)
		}
	}
	groups, err := adminapi.ListGroups.Call(ctx, node, adminapi.None{})
	must(t, err)
	want, err := adminapi.GetGroup.Call(ctx, node, adminapi.GroupRequest{ID: "billing"})
	must(t, err)
	if len(groups) != 1 || !groups[0].LagKnown || groups[0].Lag != want.Lag {
		t.Errorf("got %+v, want billing with the lag %d", groups, want.Lag)
	}
}
