package storage

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// AppendCopy is like Log.AppendLead for an imported batch, which keeps its offsets. The batch must pass
// batch.CheckStored, have no producer, and begin at the log end. allowed runs in the same critical section (I3), under
// the rules of Admit.
//
// Errors: those of AppendLead and of allowed, *GapError.
func (l *Log) AppendCopy(e vtop.Epoch, b batch.Batch, allowed func() error) error {
	if err := l.store.checkLeadSize(len(b)); err != nil {
		return fmt.Errorf("range %s: %w: %w", l.rng, vtop.ErrBatchTooLarge, err)
	}
	if offsets := b.LastOffset() - b.BaseOffset() + 1; offsets > batch.MaxOffsets {
		what := fmt.Sprintf("a gap of %d offsets", offsets)
		if err := feature.Require(feature.OffsetGaps, max(l.store.Identity().Level, feature.First), what); err != nil {
			return fmt.Errorf("range %s: %w: %w", l.rng, vtop.ErrUnsupportedBatch, err)
		}
	}
	if b.ProducerID() != batch.NoProducer {
		return fmt.Errorf("range %s: %w: a copy has producer %d, want none", l.rng, vtop.ErrUnsupportedBatch,
			b.ProducerID())
	}
	return l.underLease(e, vtop.FenceLead, func() error {
		if err := l.leadableLocked(e); err != nil {
			return err
		}
		if err := allowed(); err != nil {
			return err
		}
		if b.BaseOffset() != l.end {
			return &GapError{Range: l.rng, End: l.end, Base: b.BaseOffset(), Last: b.LastOffset()}
		}
		if err := l.admitLocked(len(b), false); err != nil {
			return err
		}
		l.assignLocked(e, b)
		return nil
	})
}

// AppendGap appends batches without records until the log reaches end. Like markers, they are few and small, so full
// buffers and disks don't refuse them.
//
// From level 17, one wide batch covers the gap. The store may record that level a moment after the cluster has it, but
// no earlier level has a gap of twice limits.CutOverGap.
func (l *Log) AppendGap(e vtop.Epoch, end vtop.Offset) error {
	wide := feature.Enabled(feature.OffsetGaps, l.store.Identity().Level) || end-l.End() > 2*limits.CutOverGap
	return l.underLease(e, vtop.FenceLead, func() error {
		err := l.leadableLocked(e)
		for err == nil && l.end < end {
			next := end
			if !wide {
				next = min(end, l.end+batch.MaxOffsets)
			}
			b := batch.Empty(l.end, next-1, vtop.NoEpoch)
			l.buffer.force(len(b))
			l.assignLocked(e, b)
		}
		return err
	})
}

// checkAppended validates a batch as a leader may have appended it. Only a batch without a producer can lack records:
// it is imported, and does not affect the producer state.
func checkAppended(b batch.Batch) error {
	if b.ProducerID() == batch.NoProducer {
		return b.CheckStored()
	}
	return b.CheckUncompacted()
}
