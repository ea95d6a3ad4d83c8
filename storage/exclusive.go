package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

// exclusive runs the operations that change a log's unsealed files: truncation, reset, reopen and installation. It
// keeps appends and the flusher out from begin to end. The caller holds opMu, and the log's mu guards all fields but
// log.
type exclusive struct {
	log *Log
	// gate, if set, is the error that appends get while an operation is running.
	gate error
	// pendingReset is a reset that is not yet known to be on disk.
	pendingReset *resetPlan
}

// errBusy is returned to appends while an exclusive operation is running.
var errBusy = fmt.Errorf("%w: the log is being truncated or reset", vtop.ErrNotReady)

// begin starts rejecting appends and waits for the flusher to sync the tail and exit.
func (x *exclusive) begin(ctx context.Context) error {
	x.log.mu.Lock()
	defer x.log.mu.Unlock()
	x.gate = errBusy
	err := x.log.flusher.drainLocked(ctx)
	if err != nil {
		x.gate = nil
	}
	return err
}

// end allows appends again.
func (x *exclusive) end() {
	x.log.mu.Lock()
	defer x.log.mu.Unlock()
	x.gate = nil
	x.log.progress.broadcast()
}

// fail fails the log after a disk error interrupted an operation. Reopen completes the operation. fail returns
// the error for the caller.
func (x *exclusive) fail(err error) error {
	l := x.log
	l.mu.Lock()
	l.failLocked(err)
	l.syncFailed = true
	durable := l.durable
	err = l.usableLocked()
	l.mu.Unlock()
	l.logFailure(durable, err)
	return err
}

// failUnreadable fails the log as a read error during recovery would have. Reopen then reads all unsealed records.
// It takes opMu itself.
func (x *exclusive) failUnreadable(err error) {
	l := x.log
	l.opMu.Lock()
	if x.begin(l.store.stopped) != nil {
		l.opMu.Unlock()
		return
	}
	err = x.fail(err)
	x.end()
	l.opMu.Unlock()
	l.mu.Lock()
	end, notify := l.durable, l.onDurable
	l.mu.Unlock()
	if notify != nil {
		notify(end, err)
	}
}

// Reopen recovers a log from StateFailed. It closes the files, discards everything that was not durable, and recovers
// the log from disk. The log still refuses to lead any epoch in which it assigned offsets before the failure (see
// bannedEpoch).
//
// If Reopen fails, the log stays in StateFailed and the caller can retry. This is how a log recovers once a full disk
// has space again (E9). But if the directory or a required file is missing, the replica is lost (I10) and the error
// is vtop.ErrReplicaLost.
//
// A file is never synced again after a failed sync. Its durable part is copied to a new file instead.
func (l *Log) Reopen() error {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	l.mu.Lock()
	state, durable, rewrite := l.state, l.durable, l.syncFailed
	reset, fresh := l.exclusive.pendingReset != nil, l.unrecovered
	l.mu.Unlock()
	if state != StateFailed {
		return l.Err()
	}
	if err := l.exclusive.begin(context.Background()); err != nil {
		return err
	}
	defer l.exclusive.end()
	var err error
	switch {
	case fresh:
		err = l.exclusive.recoverAgain()
	case reset:
		err = l.exclusive.finishReset()
	default:
		err = l.exclusive.cutTo(durable, rewrite)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, vtop.ErrReplicaLost): // a failing disk returns other errors
		return l.markLost(fmt.Sprintf("reopen at %d: %v", durable, err))
	case err != nil:
		return l.exclusive.fail(fmt.Errorf("reopen at %d: %w", durable, err))
	}
	l.log.Info("reopened the log after a disk error", "end", durable)
	return nil
}

// recoverAgain recovers the log from its files as they are, like open.
func (x *exclusive) recoverAgain() error {
	l := x.log
	meta, err := l.readMeta()
	if err != nil {
		return err
	}
	if meta.rng != l.rng || meta.replicaID != l.replicaID { // open took the id from the journal
		return fmt.Errorf("the directory belongs to replica %d of range %s, expected replica %d: %w", meta.replicaID,
			meta.rng, l.replicaID, fs.ErrNotExist)
	}
	if err := x.reload(max(l.store.journal.Get(l.key()).Mark, meta.base)); err != nil {
		return err
	}
	l.mu.Lock()
	l.unrecovered = false
	l.mu.Unlock()
	return nil
}

// cutTo truncates the files at the given offset and recovers the log. It requires exclusive access. Set rewrite if
// the file that contains the offset must not be synced again.
func (x *exclusive) cutTo(at vtop.Offset, rewrite bool) error {
	l := x.log
	// Lower the mark first. Otherwise recovery after a crash would find records missing below the mark.
	if st := l.store.journal.Get(l.key()); max(st.Mark, st.Raised) > at {
		l.mu.Lock()
		epochs := l.epochsBelowLocked(at)
		l.markedEpochs = epochs
		l.mu.Unlock()
		if err := l.store.journal.Write(l.key().Mark(at), l.key().Epochs(epochs)); err != nil {
			return err
		}
	}
	l.mu.Lock()
	i := l.segs.index(at)
	if i > 0 && l.segs[i].base == at && !l.segs[i-1].finished {
		i--
	}
	keep, journaled := l.segs[i], l.buffer.journaled(nil)
	dropped := slices.Clone(l.segs[i:])
	l.mu.Unlock()
	l.store.files.drop(dropped...)
	if err := l.removeAbove(keep.base, at); err != nil {
		return err
	}
	if len(journaled) > 0 {
		if err := l.completeTail(journaled, rewrite); err != nil {
			return err
		}
		rewrite = false
	}
	if err := l.flusher.discardBlocks(at); err != nil {
		return err
	}
	if err := l.shorten(keep.base, at, rewrite); err != nil {
		return err
	}
	return x.reload(at)
}

// reload recovers the log after its files were changed. Everything below mark is durable.
func (x *exclusive) reload(mark vtop.Offset) error {
	l := x.log
	meta, err := l.readMeta()
	if err != nil {
		return err
	}
	r := l.newRecovery(meta, mark, trustNothing)
	if err := r.run(); err != nil {
		return err
	}
	l.mu.Lock()
	old := l.segs
	r.applyLocked()
	lost, tail := l.state == StateLost, manifest.Name{Base: r.end}
	l.mu.Unlock()
	l.store.files.retire(old...) // recovery replaced every segment object, truncated or not
	if lost {
		l.recordDamage(tail, false, r.lost)
	}
	return nil
}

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
	if err := l.exclusive.begin(ctx); err != nil {
		return err
	}
	defer l.exclusive.end()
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
		l.exclusive.pendingReset = &resetPlan{base, state}
		return nil
	})
	if err != nil {
		return err
	}
	l.store.files.retire(old...)
	l.log.Warn("resetting the log: the leader has already deleted the records that this replica needs next", "epoch", e,
		"dropped_from", from, "dropped_to", to, "begins_at", base)
	if err := l.exclusive.finishReset(); err != nil {
		return l.exclusive.fail(fmt.Errorf("reset to %d: %w", base, err))
	}
	return nil
}

// finishReset applies a reset on disk, and can be retried after an error. Writing the file `replica` is the commit
// point, because recovery removes all segments below the base recorded there.
func (x *exclusive) finishReset() error {
	l := x.log
	l.mu.Lock()
	plan := *x.pendingReset
	l.mu.Unlock()
	if err := l.writeSnapshot(plan.base, plan.producers); err != nil {
		return err
	}
	if err := l.writeBase(plan.base); err != nil {
		return err
	}
	if err := x.reload(plan.base); err != nil {
		return err
	}
	l.mu.Lock()
	x.pendingReset = nil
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
