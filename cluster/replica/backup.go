package replica

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/producers"
)

// Committed returns the log of a range that this node leads, and an offset below which all its records are committed.
// Every record that any leader acknowledged before the call is below that offset, also with acks=1 in this epoch.
func (e *Engine) Committed(ctx context.Context, r vtop.Range) (*storage.Log, vtop.Offset, error) {
	ld, err := e.serving(r, vtop.AnyEpoch)
	if err != nil {
		return nil, 0, err
	}
	end := ld.log.End()
	if err := e.Confirm(ctx, []vtop.Range{r})[0]; err != nil {
		return nil, 0, err
	}
	if e.slots.get(r, false) != ld.slot || ld.slot.leading.Load() != ld {
		return nil, 0, fmt.Errorf("%w: the lease of range %s has changed", vtop.ErrNotLeader, r)
	}
	wake := make(chan struct{}, 1)
	defer e.watches.add([]vtop.Range{r}, wake)()
	for ld.highWatermark() < end {
		select {
		case <-wake:
		case <-ld.ctx.Done():
			return nil, 0, fmt.Errorf("%w: the lease of range %s has ended", vtop.ErrNotLeader, r)
		case <-ctx.Done():
			return nil, 0, fmt.Errorf("%w: no majority has offset %d of range %s", vtop.ErrTimeout, end-1, r)
		}
	}
	return ld.log, end, nil
}

// AppendedBytes counts the bytes that this process has accepted from producers.
func (e *Engine) AppendedBytes() uint64 { return e.metrics.appendedBytes.Load() }

// putUnlessDeleting calls put, unless the topic only waits for its last backup. That backup reads the log end after the
// state has changed, so it has every batch that passes the second check.
func (e *Engine) putUnlessDeleting(ld *leadership,
	put func(*leadership) (vtop.Offset, *producers.Duplicate, error)) (vtop.Offset, *producers.Duplicate, error) {
	if !e.machine.State().Deleting(ld.r.Topic) {
		base, dup, err := put(ld)
		if err != nil || !e.machine.State().Deleting(ld.r.Topic) {
			return base, dup, err
		}
		ld.wakeFlows() // the backup may wait for this batch
	}
	return 0, nil, fmt.Errorf("%w: the topic of range %s is being deleted", vtop.ErrUnknownRange, ld.r)
}
