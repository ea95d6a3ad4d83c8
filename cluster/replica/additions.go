package replica

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// A command with maxAdditions items and maxAddedRanges ranges, plus those of its last item, fits fsm.MaxCommand (I13).
const (
	maxAdditions   = 1000
	maxAddedRanges = 50_000
)

// adder proposes fsm.AddRanges, one command at a time. The requests that arrive meanwhile share the next command.
type adder struct {
	*env
	waiting chan addition
}

type addition struct {
	item fsm.RangeAddition
	done chan error // has room for the result
}

func newAdder(e *env) *adder { return &adder{env: e, waiting: make(chan addition)} }

// AddRanges adds ranges to the transaction of a producer that does not ask for that itself (KIP-890), and returns once
// this node has applied the change. The error is an *fsm.Refusal, or the outcome is unknown.
func (e *Engine) AddRanges(ctx context.Context, add fsm.RangeAddition) error {
	if err := fsm.Check(&fsm.AddRanges{Items: []fsm.RangeAddition{add}}); err != nil {
		return err // it would fail the other items too
	}
	next, waiting := addition{add, make(chan error, 1)}, e.adder.waiting
	for {
		select {
		case waiting <- next:
			waiting = nil
		case err := <-next.done:
			return err
		case <-ctx.Done():
			return fmt.Errorf("%w: add ranges to the transaction of %q: %w", vtop.ErrTimeout, add.ID, ctx.Err())
		case <-e.ctx.Done():
			return context.Cause(e.ctx)
		}
	}
}

func (a *adder) run() {
	for {
		select {
		case first := <-a.waiting:
			a.commit(a.gather(first))
		case <-a.ctx.Done():
			return
		}
	}
}

// gather adds the requests that are already waiting.
func (a *adder) gather(first addition) []addition {
	all, ranges := []addition{first}, len(first.item.Ranges)
	for len(all) < maxAdditions && ranges < maxAddedRanges {
		select {
		case next := <-a.waiting:
			all, ranges = append(all, next), ranges+len(next.item.Ranges)
		default:
			return all
		}
	}
	return all
}

func (a *adder) commit(all []addition) {
	cmd := &fsm.AddRanges{At: a.cfg.Now().UnixMilli()}
	for _, each := range all {
		cmd.Items = append(cmd.Items, each.item)
	}
	out, err := a.propose(a.ctx, cmd)
	if err == nil && len(out.Items) != len(all) {
		err = fmt.Errorf("got %s for %s to transactions", phrase.Counted(len(out.Items), "result"),
			phrase.Counted(len(all), "addition"))
	}
	for i, each := range all {
		if err != nil {
			each.done <- err
		} else {
			each.done <- out.Items[i].Err()
		}
	}
}
