package replica

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/producers"
)

// AppendTransactional is like Append for a batch of the transaction with the given transactional id. It always waits
// for a majority, because a commit must not outlive its records.
//
// It fails with vtop.ErrNotInTransaction unless the applied state has an open transaction with the batch's producer id,
// its epoch and the range. That state may be behind: the caller should catch up or call AddRanges, and try again.
//
// Set implicitOnly for a batch of the second generation until AddRanges has returned. A transaction of the first
// generation then does not count: it may have ended, and the client may have changed generations within the epoch.
func (e *Engine) AppendTransactional(r vtop.Range, id string, implicitOnly bool, b batch.Batch,
	done func(vtop.AppendResult)) {
	e.writeTransactional(Write{Range: r, Batch: b, TransactionalID: id, ImplicitOnly: implicitOnly, Oldest: true}, done)
}

func (e *Engine) writeTransactional(w Write, done func(vtop.AppendResult)) {
	e.append(w.Range, vtop.AnyEpoch, -1, w.Batch, done, func(ld *leadership) (vtop.Offset, *producers.Duplicate, error) {
		var marked bool
		base, dup, err := ld.log.AppendInOrder(ld.epoch, w.Batch, func(m storage.Markers) error {
			wrote, err := ld.admitTransactional(m, w.TransactionalID, w.ImplicitOnly, w.Batch)
			marked = marked || wrote // a retry is admitted twice
			return err
		}, w.Oldest)
		if marked {
			ld.marked()
		}
		return base, dup, err
	})
}

// admitTransactional runs under the append lock, and reports whether it wrote a marker.
func (l *leadership) admitTransactional(w storage.Markers, id string, implicitOnly bool,
	b batch.Batch) (marked bool, _ error) {
	st, p := l.slot.engine.machine.State(), fsm.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
	t, _ := st.Transaction(id)
	if !st.InTransaction(id, p, l.r) || implicitOnly && !t.Open.Implicit {
		return false, fmt.Errorf("%w: range %s, transactional id %q, producer %d, epoch %d", vtop.ErrNotInTransaction,
			st.RangeName(l.r), id, p.ID, p.Epoch)
	}
	// This includes the markers that writeDue has written. If the log has evicted the producer since, it has forgotten
	// them, and the next leader would write them again inside the span that this batch opens.
	for _, due := range st.DueMarkersOf(l.r, p.ID) {
		marked = l.writeMarker(w, due) || marked
	}
	// If the transaction has its own epoch, the log cannot have forgotten an earlier batch of that epoch.
	if t.Open.Implicit && !t.Open.SharesEpoch && b.BaseSequence() != 0 && !w.HasBatch(p.ID, p.Epoch) {
		return marked, fmt.Errorf("producer %d begins epoch %d with sequence %d, want 0: %w", p.ID, p.Epoch,
			b.BaseSequence(), vtop.ErrOutOfOrderSequence)
	}
	return marked, nil
}

// StableOffset is like EndOffset, but returns the last stable offset.
func (e *Engine) StableOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	ld, at, err := e.end(r, clientEpoch)
	if err == nil {
		at.Offset = lastStable(at.Offset, ld.log.Stable(), ld.visibleStart())
	}
	return at, err
}

// lastStable returns the last stable offset that clients see. Load high before stable, so that stable accounts for
// every batch below high. DeleteRecords may have moved the log start into an open span.
func lastStable(high, stable, start vtop.Offset) vtop.Offset { return min(high, max(stable, start)) }
