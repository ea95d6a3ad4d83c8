//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// Both topics close their tails after ten seconds, but the node restarts every five.
func TestAges_DeadlinesSurviveRestarts(t *testing.T) {
	const limit = 3 * time.Minute
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: steady})
	createTopic(t, c, "short", 1, 1, "--config", "retention.ms=1000")
	createTopic(t, c, "keyed", 1, 1, "--config", "cleanup.policy=compact", "--config", "max.compaction.lag.ms=20000",
		"--config", "min.cleanable.dirty.ratio=0")
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(t.Context(), limit)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "short", Value: []byte("old")},
		&kgo.Record{Topic: "keyed", Key: []byte("k"), Value: []byte("deleted")},
		&kgo.Record{Topic: "keyed", Key: []byte("k")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	node := c.Nodes[0]
	c.Eventually(limit, "retention and compaction", func() error {
		node.Kill()
		node.Start()
		node.WaitReady()
		time.Sleep(5 * time.Second)
		_, err := c.CompactedTo("keyed", 2)
		if _, lease := c.Holder("short", 0); lease.LogStart != 1 {
			err = errors.Join(err, fmt.Errorf("the log starts at %d, want 1", lease.LogStart))
		}
		return err
	})
	if read, err := c.ReadCompacted("keyed"); err != nil || len(read) != 1 || read[0].Value != nil {
		t.Errorf("read %d records (%v), want only the tombstone", len(read), err)
	}
}
