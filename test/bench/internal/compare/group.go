package compare

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const groupMembers = 2

// tally is what one consumer group has received.
type tally struct {
	mu sync.Mutex
	// seen has an entry for every order that may be sent, and distinct counts those that are set.
	seen     []bool
	distinct int64
	// wrong is the first order that was repeated or never sent.
	wrong error
	ages  []time.Duration
}

// add counts records that have arrived at the time now.
func (t *tally) add(records []*kgo.Record, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range records {
		switch number, sent := readOrder(r.Value); {
		case len(r.Value) == 0 || t.wrong != nil: // CreateTopic writes empty records
		case number < 0 || number >= int64(len(t.seen)):
			t.wrong = fmt.Errorf("offset %d of range %d is not an order that was sent", r.Offset, r.Partition)
		case t.seen[number]:
			t.wrong = fmt.Errorf("got order %d again, at offset %d of range %d", number, r.Offset, r.Partition)
		default:
			t.seen[number] = true
			t.distinct++
			t.ages = append(t.ages, now-sent)
		}
	}
}

// await waits until a number of orders has arrived, each once. It returns their ages since its last call.
func (t *tally) await(sent int64, limit time.Duration) (ages []time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for end := time.Now().Add(limit); t.wrong == nil && t.distinct < sent && time.Now().Before(end); {
		t.mu.Unlock()
		time.Sleep(time.Millisecond)
		t.mu.Lock()
	}
	if t.wrong == nil && t.distinct != sent {
		return nil, fmt.Errorf("got %d of %d orders within %s", t.distinct, sent, limit)
	}
	ages, t.ages = t.ages, nil
	return ages, t.wrong
}

// group is a consumer group that reads orders. Its members have franz-go's defaults, so they commit automatically.
type group struct {
	tally
	name string
	// assigned counts the members that have got ranges.
	assigned atomic.Int32
	members  sync.WaitGroup
}

// join adds a member that stays until ctx ends. The times in the orders count from began.
func (g *group) join(ctx context.Context, t testing.TB, access *access, topic string, began time.Time) {
	var first sync.Once
	client := access.connect(t, readerUser, kgo.ConsumerGroup(g.name), kgo.ConsumeTopics(topic),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
			if len(added[topic]) > 0 {
				first.Do(func() { g.assigned.Add(1) })
			}
		}))
	g.members.Go(func() {
		defer client.Close()
		for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
			if err := fetches.Err(); err != nil {
				t.Errorf("consume %s in group %s: %v", topic, g.name, err)
				return
			}
			now := time.Since(began)
			fetches.EachPartition(func(p kgo.FetchTopicPartition) { g.add(p.Records, now) })
		}
	})
}

// balanced returns an error until every member has ranges. No rebalance follows after that.
func (g *group) balanced() error {
	if n := g.assigned.Load(); n < groupMembers {
		return fmt.Errorf("%d of %d members have ranges", n, groupMembers)
	}
	return nil
}
