//go:build cluster

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

// An application with default settings works through a rolling restart and transfers of leases. It gets no error, no
// rebalance and no record twice, although librdkafka's producer is not idempotent. The times are only logged.
func TestFailover_PlannedMovesGoUnnoticed(t *testing.T) {
	for _, client := range apps.Clients {
		t.Run(string(client), func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 3})
			createTopic(t, c, "orders", 12, 3)
			app := apps.Start(t, client, c.Bootstrap(), "orders")
			time.Sleep(3 * time.Second)
			began := time.Now()
			for _, n := range c.Nodes {
				t.Log(time.Now().Format(time.StampMilli), "restarting", n.Name)
				apps.Restart(t, c, n)
				time.Sleep(2 * time.Second)
			}
			t.Log(time.Now().Format(time.StampMilli), "transferring")
			for i := range 12 {
				c.MustCtl("lease", "transfer", fmt.Sprint("orders/", i), "--to", c.Nodes[i%3].Name)
			}
			time.Sleep(time.Second)
			r := app.Stop(began)
			t.Logf("slowest acknowledgement %s, delivery %s, commit %s\n%s", r.Acknowledgement, r.Delivery, r.Commit,
				strings.Join(r.Stalls, "\n"))
			if len(r.Errors)+r.Rebalances+r.Repeated > 0 {
				t.Errorf("%d rebalances, %d repeated records and the errors %q, want none", r.Rebalances, r.Repeated, r.Errors)
			}
		})
	}
}

// A consumer waits at n2 for an idle range, and so cannot ask n2 for a range that moves there. Its fetch must end.
func TestFailover_ArrivingLeaseEndsWaitingFetches(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	createTopic(t, c, "orders", 2, 3)
	c.LeadAt("orders", 0, c.Nodes[1])
	c.LeadAt("orders", 1, c.Nodes[0])
	time.Sleep(2 * time.Second) // until those moves are no longer recent
	conn := harness.DialRaw(t, c.Nodes[1].Kafka)
	if err := conn.Send(&kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: 600_000, MinBytes: 1, MaxBytes: 99,
		Topics: []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}},
	}); err != nil {
		t.Fatal(err)
	}
	c.LeadAt("orders", 1, c.Nodes[1])
	resp, err := conn.Receive(20 * time.Second)
	if err != nil || resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("got %+v, %v, want an empty response", resp, err)
	}
}
