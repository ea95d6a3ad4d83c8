package coord

import (
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// A node applies an entry only after it has stored it, but the other voters can commit the entry without that node. So
// while its disk is late, the changes that allow it get their answer as soon as they are committed. A read cannot see
// the difference, because it catches up first.

const (
	// diskCheck is how often a proposer that waits for its own state machine asks whether the disk is the reason.
	diskCheck = 50 * time.Millisecond
	// maxUnapplied limits the commands that are answered, but not applied here yet (I13).
	maxUnapplied = 1024
)

// awaitApplied waits until a committed command is applied here, and returns nil. If the disk delays that, it answers
// the changes that allow it. If all do, it reports that their Done is taken care of, and does not wait.
func (p *Proposer) awaitApplied(batch []*Change, index uint64, results []*fsm.Refusal) (finished bool, err error) {
	for p.cfg.Machine.Applied() < index && !p.cfg.DiskLate() && p.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(p.ctx, diskCheck)
		_ = p.cfg.Machine.WaitApplied(ctx, index) // the loop checks the result
		cancel()
	}
	if p.cfg.Machine.Applied() >= index {
		return false, nil
	}
	all := !slices.ContainsFunc(results, func(r *fsm.Refusal) bool { return r != nil })
	for i, ch := range batch {
		switch r := results[i]; {
		case ch.Committed == nil:
			all = false
		case r == nil:
			ch.Committed(nil)
		case LeaseLost(r):
			ch.Committed(r)
		}
	}
	if !all || p.unapplied.Load() >= maxUnapplied {
		return false, p.cfg.Machine.WaitApplied(p.ctx, index)
	}
	p.unapplied.Add(1)
	p.changes.Add(uint64(len(batch)))
	p.finishing.Go(func() {
		defer p.unapplied.Add(-1)
		err := p.cfg.Machine.WaitApplied(p.ctx, index)
		for _, ch := range batch {
			ch.Done(err)
		}
	})
	return true, nil
}
