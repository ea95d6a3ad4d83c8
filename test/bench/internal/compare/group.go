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
	g.members.Go(func() { g.read(ctx, t, client, began) })
}

// balanced returns an error until every member has ranges. No rebalance follows after that.
func (g *group) balanced() error {
	if n := g.assigned.Load(); n < groupMembers {
		return fmt.Errorf("%d of %d members have ranges", n, groupMembers)
	}
	return nil
}
