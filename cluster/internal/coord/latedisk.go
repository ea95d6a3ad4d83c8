package coord

import (
	"context"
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

// awaitApplied waits until a committed command is applied here, and earlier changes are done. If the disk delays that,
// it answers the changes that allow it. Without a refusal, which later changes would depend on, it then leaves the rest
// to a goroutine and reports that, so that the next command need not wait.
func (p *Proposer) awaitApplied(batch []*Change, out fsm.Outcome, results []*fsm.Refusal) (handed bool, err error) {
	machine := p.cfg.Machine
	for machine.Applied() < out.Index && !p.cfg.DiskLate() && p.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(p.ctx, diskCheck)
		_ = machine.WaitApplied(ctx, out.Index) // the loop checks the result
		cancel()
	}
	if machine.Applied() < out.Index {
		if refused := answerEarly(batch, results); !refused && p.unapplied.Load() < maxUnapplied {
			p.finishLater(batch, out)
			return true, nil
		}
	}
	p.finishing.Wait()
	return false, machine.WaitApplied(p.ctx, out.Index)
}

func answerEarly(batch []*Change, results []*fsm.Refusal) (refused bool) {
	for i, ch := range batch {
		r := results[i]
		switch refused = refused || r != nil; {
		case ch.Committed == nil:
		case r == nil:
			ch.Committed(nil)
		case LeaseLost(r):
			ch.Committed(r)
		}
	}
	return refused
}

// finishLater calls Done for the changes of a successful command once it is applied, after those of earlier commands.
func (p *Proposer) finishLater(batch []*Change, out fsm.Outcome) {
	before, finished := p.lastFinished, make(chan struct{})
	p.lastFinished = finished
	p.unapplied.Add(1)
	p.changes.Add(uint64(len(batch)))
	p.finishing.Go(func() {
		defer close(finished)
		defer p.unapplied.Add(-1)
		if before != nil {
			<-before
		}
		err := p.cfg.Machine.WaitApplied(p.ctx, out.Index)
		for i, ch := range batch {
			ch.Result = out.Items[i]
			ch.Done(err)
		}
	})
}

// fail ends a change that is not proposed, after the earlier ones.
func (p *Proposer) fail(ch *Change, err error) {
	if ch.Committed != nil {
		ch.Committed(err)
	}
	p.finishing.Wait()
	ch.Done(err)
}
