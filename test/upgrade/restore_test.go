//go:build cluster

package upgrade

import (
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// One cluster of the latest release is upgraded under load, with one node taken back and upgraded again. It is then
// finalized, backed up and destroyed. A new cluster must restore every record and offset that both versions wrote.
func TestRollingUpgrade_ThenRestored(t *testing.T) {
	o, store := startRollout(t, release.Latest().Binaries(t)), t.TempDir()
	withStore := []string{"--store", store}
	for _, n := range o.c.Nodes {
		n.Extra = withStore
		o.restart(n, "")
	}
	back := o.c.Nodes[1]
	o.restart(back, o.old)
	o.restart(back, "")
	o.c.MustCtl("upgrade", "finalize")
	o.c.MustCtl("backup", "now") // under load, so that the last point builds on an earlier one
	o.orders.WaitMore(300, patience)

	acks, keyed := o.verify()
	for _, group := range o.groups {
		group.Stop()
	}
	offsets := groupOffsets(t, o.c)
	o.c.MustCtl("backup", "now")
	for _, n := range o.c.Nodes {
		n.Kill()
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
	}

	restored := harness.Start(t, harness.Options{Nodes: 3, Flags: withStore})
	restored.MustCtl("restore", "--from", store)
	restored.VerifyLedger("orders", acks)
	wantLatestValues(restored, keyed)
	if got := groupOffsets(t, restored); !reflect.DeepEqual(got, offsets) {
		t.Errorf("the restored groups have the offsets %v, want %v", got, offsets)
	}
	ctl(t, restored.Nodes[0], transactCommand(t, "after"), 0, "is committed")
	wantEqualStates(restored)
	restored.MustCtl("backup", "now")
	restored.MustCtl("backup", "safe-to-delete", "--stopped")
}

// An upgraded node plans the restore, but a Raft leader of release 0.4 gives the topic its settings.
func TestMixed_ARestoredTopicKeepsItsRetention(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Bin: release.LastWithout(feature.HeldPoints).Binaries(t),
		Flags: []string{"--store", t.TempDir()}})
	c.MustCtl("defaults", "alter", "--config", "retention.ms=-1")
	c.MustCtl("topic", "create", "orders")
	c.MustCtl("backup", "now")
	c.MustCtl("defaults", "alter", "--config", "retention.ms=1000")
	n := c.Nodes[(slices.Index(c.Nodes, c.RaftLeader())+1)%len(c.Nodes)]
	n.Stop(patience)
	n.Bin = ""
	n.Start()
	n.WaitReady()
	n.CtlJSON(new(adminapi.RestorePlan), "restore", "--topic", "orders", "--as", "copy")
	var restored adminapi.Topic
	if n.CtlJSON(&restored, "topic", "describe", "copy"); restored.Config["retention.ms"] != "-1" {
		t.Errorf("the restored topic has the settings %v, want retention.ms=-1", restored.Config)
	}
}

// groupOffsets returns the offsets of a rollout's groups, for each of the three ranges.
func groupOffsets(t *testing.T, c *harness.Cluster) map[string][]int64 {
	t.Helper()
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	out := map[string][]int64{}
	for _, group := range []string{"classic", "consumer"} {
		fetched, err := kadm.NewClient(client).FetchOffsets(t.Context(), group)
		for index := range int32(3) {
			offset, ok := fetched.Lookup("orders", index)
			if !ok || offset.At <= 0 {
				t.Fatalf("group %s has no offset for orders/%d: %v, %v", group, index, fetched, err)
			}
			out[group] = append(out[group], offset.At)
		}
	}
	return out
}
