//go:build cluster

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/test/harness"
)

// The events of all nodes reach the topic exactly once, also while its leader fails.
func TestAuditTopic_Failover(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--audit-topic"}})
	ctx, cancel := harness.WithLimit(t.Context(), time.Minute)
	defer cancel()
	want := map[string]int{}
	// The nodes refuse to change their own settings, and audit that without Raft. So this also works in an election.
	// But a node that doubts its ACLs, as just after its start, first returns a temporary error, which is no event.
	cause := func(nodes []*harness.Node, name string) {
		for _, n := range nodes {
			req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBroker,
				Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: new("1")}}}}}
			c.Eventually(time.Minute, "a final answer of "+n.Name, func() error {
				resp, err := harness.DialRaw(t, n.Kafka).Ask(req, 10*time.Second)
				if err != nil {
					t.Fatal(err)
				}
				code := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
				if code != kerr.InvalidRequest.Code {
					return fmt.Errorf("got error code %d, want INVALID_REQUEST", code)
				}
				return nil
			})
			want[fmt.Sprintf("%s User:ANONYMOUS failed set %s", n.Name, name)]++
		}
	}
	cause(c.Nodes, "before")
	wantAuditEvents(ctx, t, c, want)

	leader, _ := c.Holder(audit.Topic, 0)
	leader.Kill()
	for i := range 10 {
		cause(c.Running(), fmt.Sprint("during", i))
	}
	wantAuditEvents(ctx, t, c, want)

	client := auditClient(t, c)
	forged := client.ProduceSync(ctx, &kgo.Record{Topic: audit.Topic, Value: []byte("{}")}).FirstErr()
	_, deleted := kadm.NewClient(client).DeleteTopic(ctx, audit.Topic)
	if !errors.Is(forged, kerr.TopicAuthorizationFailed) || !errors.Is(deleted, kerr.TopicAuthorizationFailed) {
		t.Fatalf("produce: %v; delete: %v; want both refused", forged, deleted)
	}

	// Case: the nodes create the topic again after an operator has deleted it.
	c.MustCtl("topic", "delete", audit.Topic, "--yes")
	for _, n := range c.Running() { // a node that has applied its own command has also applied the deletion
		if _, errOut, code := n.Ctl("topic", "create", n.Name, "--replicas", "1"); code != 0 {
			t.Fatal(errOut)
		}
	}
	clear(want)
	cause(c.Running(), "after")
	wantAuditEvents(ctx, t, c, want)
}

func auditClient(t *testing.T, c *harness.Cluster, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(harness.ClientOptions(c.Bootstrap()), opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// wantAuditEvents reads the topic from its start, until it has as many changes of settings as want.
func wantAuditEvents(ctx context.Context, t *testing.T, c *harness.Cluster, want map[string]int) {
	t.Helper()
	client, got := auditClient(t, c, kgo.ConsumeTopics(audit.Topic)), map[string]int{}
	defer client.Close()
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range client.PollFetches(ctx).Records() {
			var e audit.Event
			if err := json.Unmarshal(r.Value, &e); err != nil {
				t.Fatalf("record %q: %v", r.Value, err)
			}
			if e.Request == "IncrementalAlterConfigs" {
				got[fmt.Sprintf("%s %s %s %s", e.Node, e.Principal, e.Result, e.Detail)]++
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("the topic has %v\nwant %v", got, want)
	}
}
