package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/producers"
)

// resetPlan is a reset that has taken effect in memory and is not yet known to be on disk.
type resetPlan struct {
	base      vtop.Offset
	producers []byte
}

// ResetTo empties the log and restarts it at base, under the lease of epoch e (FenceCut). base and the encoded
// producer state come from the leader's ResetPoint. The log end must be below base, which proves that the log is too
// far behind to catch up (B8). The replica keeps its id and its promise.
//
// The reset is atomic: a crash leaves either the old log or the new one. A disk error fails the log, and Reopen
// completes the reset.
func (l *Log) ResetTo(ctx context.Context, e vtop.Epoch, base vtop.Offset, state []byte) error {
	if _, err := producers.Decode(l.store.opt.producers(), state); err != nil {
		return fmt.Errorf("range %s: reset to %d: %w", l.rng, base, err)
	}
	l.opMu.Lock()
	defer l.opMu.Unlock()
	if err := l.beginExclusive(ctx); err != nil {
		return err
	}
	defer l.endExclusive()
	var from, to vtop.Offset
	var old segments
	err := l.underLease(e, vtop.FenceCut, func() error {
		if err := l.acceptsLocked(e); err != nil {
			return err
		}
		if l.end >= base {
			return fmt.Errorf("range %s: cannot reset to %d: the log already extends to %d", l.rng, base, l.end)
		}
		from, to, old = l.segs.base(), l.end, l.segs
		l.generation++
		old.markGone()
		l.segs, l.runs, l.hints = segments{l.newSegment(base)}, nil, readHints{}
		l.start, l.end, l.durable, l.bytes = base, base, base, 0
		l.pendingReset = &resetPlan{base, state}
		return nil
	})
	if err != nil {
		return err
	}
	l.store.files.retire(old...)
	l.log.Warn("resetting the log: the leader has already deleted the records that this replica needs next", "epoch", e,
		"dropped_from", from, "dropped_to", to, "begins_at", base)
	if err := l.finishReset(); err != nil {
		return l.failOp(fmt.Errorf("reset to %d: %w", base, err))
	}
	return nil
}

// finishReset applies a reset on disk, and can be retried after an error. Writing the file `replica` is the commit
// point, because recovery removes all segments below the base recorded there.
func (l *Log) finishReset() error {
	l.mu.Lock()
	plan := *l.pendingReset
	l.mu.Unlock()
	if err := l.writeSnapshot(plan.base, plan.producers); err != nil {
		return err
	}
	if err := l.writeBase(plan.base); err != nil {
		return err
	}
	if err := l.reload(plan.base); err != nil {
		return err
	}
	l.mu.Lock()
	l.pendingReset = nil
	l.mu.Unlock()
	return nil
}

// ResetPoint returns the starting point for a follower that is too far behind: the base of the first segment and the
// encoded producer state at that offset.
func (l *Log) ResetPoint() (base vtop.Offset, producers []byte, err error) {
	_, base, producers, err = l.Sealed()
	return base, producers, err
}

// Sealed returns the contiguous sealed segments at the beginning of the log, including holes, together with the
// result of ResetPoint. Both results describe the same state of the log, because retention is blocked during the
// call.
func (l *Log) Sealed() (segs []SegmentInfo, base vtop.Offset, producers []byte, err error) {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	segs = l.Segments()
	first := segs[0]
	unsealed := slices.IndexFunc(segs, func(s SegmentInfo) bool { return s.State != SegmentSealed })
	segs = segs[:max(unsealed, 0)] // there is always a tail
	if err := l.Err(); err != nil || first.Base == 0 {
		return segs, 0, nil, err
	}
	producers, err = l.readSnapshot(first.Base)
	if first.Generation > 0 && errors.Is(err, vtop.ErrDamaged) { // a compacted segment is copied, never replayed
		return segs, first.Base, nil, nil
	}
	if err != nil {
		return segs, 0, nil, fmt.Errorf("range %s: producer state at %d: %w", l.rng, first.Base, err)
	}
	return segs, first.Base, producers, nil
}
