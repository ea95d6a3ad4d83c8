package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

// Close stops the engine. It refuses new batches, waits for the admitted ones until ctx ends, reports the last floors,
// releases its leases, and ends all streams. When it returns, every Append has been answered and no goroutine of the
// engine runs, so the engine can no longer append, acknowledge, promise, truncate or propose. The state machine, the
// metadata and the store must stay open until then. Close may be called twice.
func (e *Engine) Close(ctx context.Context) error {
	e.admitting.Store(false)
	e.drain(ctx)
	reportErr := e.ReportFloors(ctx)
	releaseErr := e.releaseAll(ctx, "orderly stop")
	cause := fmt.Errorf("%w: node %q is stopping", vtop.ErrClosed, e.self)
	e.cancel(cause)
	e.dirty.close()
	e.unopened.close()
	e.directories.close()
	e.decided.close()
	e.slow.close()
	e.wgMu.Lock()
	e.closed = true
	e.wgMu.Unlock()
	e.wg.Wait()
	for _, s := range e.slots.all() {
		s.stopLeading(cause)
		if log := s.opened(); log != nil {
			log.OnDurable(nil)
		}
	}
	return cmp.Or(reportErr, releaseErr)
}

// drain waits until all admitted batches have been answered.
func (e *Engine) drain(ctx context.Context) {
	for e.waiting() > 0 && e.ctx.Err() == nil {
		if wait.Sleep(ctx, 2*time.Millisecond) != nil {
			return
		}
	}
}

func (e *Engine) waiting() (n int) {
	for ld := range e.activeLeaderships {
		n += ld.waiting()
	}
	return n
}

// releaseAll releases every lease that this process holds in the applied state, in as few commands as possible.
func (e *Engine) releaseAll(ctx context.Context, reason string) error {
	var items []fsm.Release
	for rg := range e.machine.State().LeasesOf(e.self) {
		if rg.Lease.HeldBy(e.self, e.cfg.Incarnation()) {
			items = append(items, fsm.Release{Range: rg.ID, Epoch: rg.Lease.Epoch, Reason: reason})
		}
	}
	var last error
	for part := range slices.Chunk(items, fsm.MaxItems) {
		out, err := e.cfg.Propose(ctx, &fsm.ReleaseLeases{Items: part, At: e.cfg.Now().UnixMilli()})
		if err := cmp.Or(err, out.Err()); err != nil {
			last = fmt.Errorf("release %s: %w", phrase.Counted(len(part), "lease"), err)
		}
	}
	return last
}
