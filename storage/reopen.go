package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
)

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
	reset, fresh := l.pendingReset != nil, l.unrecovered
	l.mu.Unlock()
	if state != StateFailed {
		return l.Err()
	}
	if err := l.beginExclusive(context.Background()); err != nil {
		return err
	}
	defer l.endExclusive()
	var err error
	switch {
	case fresh:
		err = l.recoverAgain()
	case reset:
		err = l.finishReset()
	default:
		err = l.cutTo(durable, rewrite)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, vtop.ErrReplicaLost): // a failing disk returns other errors
		return l.markLost(fmt.Sprintf("reopen at %d: %v", durable, err))
	case err != nil:
		return l.failOp(fmt.Errorf("reopen at %d: %w", durable, err))
	}
	l.log.Info("reopened the log after a disk error", "end", durable)
	return nil
}

// recoverAgain recovers the log from its files as they are, like open.
func (l *Log) recoverAgain() error {
	meta, err := l.readMeta()
	if err != nil {
		return err
	}
	if meta.rng != l.rng || meta.replicaID != l.replicaID { // open took the id from the journal
		return fmt.Errorf("the directory belongs to replica %d of range %s, expected replica %d: %w", meta.replicaID,
			meta.rng, l.replicaID, fs.ErrNotExist)
	}
	if err := l.reload(max(l.store.journal.Get(l.key()).Mark, meta.base)); err != nil {
		return err
	}
	l.mu.Lock()
	l.unrecovered = false
	l.mu.Unlock()
	return nil
}

// cutTo truncates the files at the given offset and recovers the log. It requires exclusive access. Set rewrite if
// the file that contains the offset must not be synced again.
func (l *Log) cutTo(at vtop.Offset, rewrite bool) error {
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
	return l.reload(at)
}

// reload recovers the log after its files were changed. Everything below mark is durable.
func (l *Log) reload(mark vtop.Offset) error {
	meta, err := l.readMeta()
	if err != nil {
		return err
	}
	r, err := l.recover(meta, mark, trustNothing)
	if err != nil {
		return err
	}
	l.mu.Lock()
	old := l.segs
	l.applyRecoveryLocked(r)
	lost, tail := l.state == StateLost, manifest.Name{Base: r.end}
	l.mu.Unlock()
	l.store.files.retire(old...) // recovery replaced every segment object, truncated or not
	if lost {
		l.recordDamage(tail, false, r.lost)
	}
	return nil
}
