//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// rackClient writes numbered records and reads them back, and notes the rack that served the last batch.
type rackClient struct {
	*kgo.Client
	t         *testing.T
	from      atomic.Value
	next, end int64
}

func (k *rackClient) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	k.from.Store(*b.Rack)
}

func (k *rackClient) connect(c *harness.Cluster, rack string, opts ...kgo.Opt) {
	opts = append(opts, kgo.Rack(rack), kgo.WithHooks(k), kgo.DefaultProduceTopic("near"), kgo.ConsumeTopics("near"),
		kgo.ConsumeStartOffset(kgo.NewOffset().At(k.next)), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	var err error
	if k.Client, err = kgo.NewClient(append(harness.ClientOptions(c.Bootstrap()), opts...)...); err != nil {
		k.t.Fatal(err)
	}
}

// echo writes one record and reads it. It fails the test on a gap, a duplicate, an error, or an end that decreases.
func (k *rackClient) echo() {
	ctx, cancel := context.WithTimeout(k.t.Context(), 3*time.Minute)
	defer cancel()
	value := strconv.FormatInt(k.next, 10)
	if err := k.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
		k.t.Fatal(err)
	}
	for want := k.next; k.next == want; {
		k.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
			if p.Err != nil || p.HighWatermark >= 0 && p.HighWatermark < k.end {
				k.t.Fatalf("at offset %d: high watermark %d after %d: %v", want, p.HighWatermark, k.end, p.Err)
			}
			k.end = max(k.end, p.HighWatermark)
			for _, r := range p.Records {
				if r.Offset != k.next || string(r.Value) != value {
					k.t.Fatalf("got %q at offset %d, want %q at %d", r.Value, r.Offset, value, k.next)
				}
				k.next++
			}
		})
	}
}

// readsFrom waits until ten records in a row come from the rack of n, or with near unset, from another one.
func (k *rackClient) readsFrom(n *harness.Node, near bool, when string) {
	began := time.Now()
	harness.Eventually(k.t, 3*time.Minute, "the right replica "+when, func() error {
		for range 10 {
			if k.echo(); (k.from.Load() == n.Name) != near {
				return fmt.Errorf("the client in rack %s reads from rack %s", n.Name, k.from.Load())
			}
		}
		return nil
	})
	k.t.Logf("%s: reads from rack %s after %s", when, k.from.Load(), time.Since(began).Round(time.Millisecond))
}

// A consumer reads from the follower in its rack whenever that follower is healthy, and from the leader otherwise. It
// has no reset policy, so a single OFFSET_OUT_OF_RANGE fails the test.
func TestRack_ConsumerReadsFromItsRack(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c := harness.Start(t, harness.Options{
		Nodes: 3, Flags: append([]string{"--allow-plaintext", "--kafka-allow-anonymous"}, steady...),
		Host: net.Host, Wrap: net.Wrap,
		NodeFlags: func(i int) []string { return []string{"--rack", fmt.Sprintf("n%d", i+1)} },
	})
	createTopic(t, c, "near", 1, 3)
	leader, _ := c.PlaceHolder("near", true)
	follower := c.Nodes[(leader.Index+1)%3]
	k := &rackClient{t: t}
	k.connect(c, follower.Name)
	defer func() { k.Close() }()
	k.readsFrom(follower, true, "at first")
	net.Isolate(follower.Index)
	k.readsFrom(follower, false, "while the follower is cut off")
	net.Rejoin(follower.Index)
	// A dead follower cannot refer the client back, and by default franz-go asks the leader again only after 30 minutes.
	k.Close()
	k.connect(c, follower.Name, kgo.RecheckPreferredReplicaInterval(2*time.Second))
	k.readsFrom(follower, true, "after the cut")
	follower.Kill()
	k.readsFrom(follower, false, "while the follower is down")
	follower.Start()
	k.readsFrom(follower, true, "after its restart")
	leader.Kill()
	k.readsFrom(follower, true, "after a failover")
}
