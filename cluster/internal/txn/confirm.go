package txn

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// confirmTime is how long a request waits for the leaders of its ranges.
const confirmTime = 500 * time.Millisecond

// confirm waits until the leaders of the ranges have applied what this node has applied.
//
// A batch of the first generation does not name its transaction. A leader that has not applied the last ending would
// add the batch to the transaction that has ended. That is possible only while the marker is due. So the other leaders
// need not answer, and are asked only because that saves them a request to the Raft leader.
//
// A holder whose epoch has not started cannot confirm: its predecessor may still be appending.
func (c *Coordinator) confirm(ctx context.Context, p fsm.Producer, ranges []vtop.Range) error {
	st, cfg := c.machine.State(), c.slots.Config()
	// needed has a range with a due marker for each leader that must answer, and nil for the other leaders.
	needed := map[vtop.NodeName]*vtop.Range{}
	for _, id := range ranges {
		r, exists := st.Range(id)
		switch due := len(st.DueMarkersOf(id, p.ID)) > 0; {
		case !exists, r.Started && r.Lease.Holder == cfg.Self:
		case due && !r.Started:
			return fmt.Errorf("%w: %s has no leader", ErrLeaderBehind, st.RangeName(id))
		case due:
			needed[r.Lease.Holder] = &id
		case r.Started && needed[r.Lease.Holder] == nil && cfg.Alive(r.Lease.Holder):
			needed[r.Lease.Holder] = nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	var calls sync.WaitGroup
	failures := make(chan error, len(needed))
	for node, due := range needed {
		calls.Go(func() {
			if err := c.cfg.WaitApplied(ctx, node, st.Index()); err != nil && due != nil {
				failures <- fmt.Errorf("%w: node %q, which leads %s, has not confirmed it: %v", ErrLeaderBehind, node,
					st.RangeName(*due), err)
			}
		})
	}
	calls.Wait()
	close(failures)
	return <-failures
}
