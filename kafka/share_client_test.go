package kafka

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
)

// Five members share two ranges, release some records once, and follow the leases from node to node.
func TestShareGroup_FranzGoFinishesEveryRecordWhileLeasesMove(t *testing.T) {
	const rounds, perRound = 6, 400
	c := newQueueCluster(t, 2, func(cfg *Config) { cfg.FetchBytes = 4 << 10 })
	var mu sync.Mutex
	accepted := map[[2]int64]bool{}
	ctx, stop := context.WithCancel(testContext(t))
	var members sync.WaitGroup
	defer members.Wait()
	defer stop()
	for range 5 {
		cl := newClient(t, c.seeds(), kgo.ShareGroup("q"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(50*time.Millisecond))
		members.Go(func() {
			for ctx.Err() == nil {
				cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					if r.Offset%7 == 0 && r.DeliveryCount() == 1 {
						r.Ack(kgo.AckRelease)
						return
					}
					r.Ack(kgo.AckAccept)
					mu.Lock()
					defer mu.Unlock()
					accepted[[2]int64{int64(r.Partition), r.Offset}] = true
				})
			}
		})
	}
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(accepted)
	}
	for round := range rounds {
		for i := range perRound / 10 {
			c.write(i%2, 10, 50, nil)
		}
		eventually(t, "the members work", func() bool { return count() > round*perRound })
		c.grant(c.ranges[round%2], c.nodes[(round/2+1)%2].name, true)
	}
	for _, r := range c.ranges {
		eventually(t, "the group finishes a range", func() bool {
			p, ok := c.nodes[0].State().Shares().Get("q", r)
			return ok && p.Start == vtop.Offset(rounds*perRound/2)
		})
	}
	if got := count(); got != rounds*perRound {
		t.Errorf("the application has accepted %d of %d records", got, rounds*perRound)
	}
}
