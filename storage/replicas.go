package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

func (s *Store) newLog(r vtop.Range, id vtop.ReplicaID) *Log {
	l := &Log{
		store: s, replicaDir: *s.rangeDir(r), replicaID: id, log: s.log.With("range", hclog.Fmt("%s", r)),
		segLimit: s.opt.SegmentBytes, suspect: -1,
		buffer: writeBuffer{pool: &s.chunks, all: &s.space.buffered},
	}
	l.flusher.log, l.checkpoints.log, l.exclusive.log, l.sealer.log, l.names.log = l, l, l, l, l
	return l
}

// open recovers one replica. It reports problems through the replica's state instead of returning an error.
func (l *Log) open(trust trust) {
	lost := l.store.allLost
	meta, err := l.readMeta()
	if err == nil && meta.rng != l.rng {
		err = fmt.Errorf("%w: it belongs to range %s", vtop.ErrDamaged, meta.rng)
	}
	if err != nil {
		// The directory keeps its id, so that it is not mistaken for an earlier replica and replaced by an empty one (I10).
		meta = replicaMeta{replicaID: newestReplicaID(l.store.journal, l.rng)}
		if meta.replicaID == 0 || !isIOError(err) && !errors.Is(err, feature.ErrNewer) {
			lost = fmt.Sprintf("the file %s: %v", filepath.Join(l.dir, layout.ReplicaFile), err)
		}
	}
	l.replicaID = meta.replicaID
	known := l.store.journal.Get(l.key())
	l.promised, l.marked, l.markedEpochs, l.unmarked = known.Promise, known.Mark, known.Epochs, !known.Marked
	l.sealedEnd, l.markedSealed = known.Sealed, known.Sealed
	if lost == "" && known.Lost {
		lost = "it was marked as lost before the restart"
	}
	r := l.newRecovery(meta, max(known.Mark, meta.base), trust)
	if lost == "" && err == nil {
		err = r.run()
	}
	l.mu.Lock()
	switch {
	case lost != "": // the segments of a lost replica are not read
		(&recovery{log: l, end: meta.base, lost: lost, suspect: -1}).applyLocked()
	case err != nil: // a disk error; Reopen tries again
		l.newRecovery(replicaMeta{base: max(meta.base, l.marked)}, 0, trust).applyLocked()
		l.failLocked(fmt.Errorf("recovery: %w", err))
		l.unrecovered = true
	default:
		r.applyLocked()
	}
	state, reason, durable := l.state, l.reason, l.durable
	l.mu.Unlock()
	switch {
	case lost != "":
		l.log.Error("the replica is lost", "reason", lost)
	case err != nil:
		l.logFailure(durable, err)
	case state != StateHealthy:
		l.log.Error("the replica is not healthy", "state", state, "reason", reason)
	}
}

// newestReplicaID returns the highest replica id that the journal has for the range, or 0.
func newestReplicaID(j *journal.Journal, r vtop.Range) (id vtop.ReplicaID) {
	for _, key := range j.Keys() {
		if key.Range == r {
			id = max(id, key.ReplicaID)
		}
	}
	return id
}

// isIOError reports whether a file could not be read, as opposed to being missing or corrupt. A retry may succeed.
func isIOError(err error) bool {
	_, fromDisk := errors.AsType[*fs.PathError](err)
	return fromDisk && !errors.Is(err, fs.ErrNotExist)
}

// Delete permanently removes the replica of a range, if it exists. The caller must ensure that the range's tombstone
// is committed (E4). The directory is first moved to trash/, atomically and durably, and then removed. If the removal
// fails, the next start retries it.
func (s *Store) Delete(r vtop.Range) error {
	defer func() {
		err := s.salvage.Delete(r)
		if err == nil { // without its note, the node would never delete the rest by itself
			err = s.notes.Remove(salvage.Name(r))
		}
		if err != nil {
			s.log.Warn("failed to remove the records that were set aside for a deleted range", "error", err)
		}
	}()
	return s.removeReplica(r, func(from string) error {
		to, err := vfs.FreeName(s.fs, s.trashPath(), layout.DirName(r))
		if err != nil {
			return err
		}
		if err := s.move(from, to); err != nil {
			return err
		}
		if err := s.fs.RemoveAll(to); err != nil {
			s.log.Warn("failed to remove the files of a deleted replica; will retry at the next start", "directory", to, "error",
				err)
		}
		return nil
	})
}

// SetAside moves a replica's directory to aside/, where the store never modifies it. It also removes the replica's
// promise and mark from the journal, so that the range can get a replica with a new id.
func (s *Store) SetAside(r vtop.Range, why string) error {
	return s.removeReplica(r, func(string) error { return s.moveReplicaAside(r, why) })
}

// moveReplicaAside moves the directory of a range to aside/.
func (s *Store) moveReplicaAside(r vtop.Range, cause string) error {
	note := asidenote.Note{Cause: cause, Automatic: true, Inherited: true}
	if l := s.Get(r); l != nil {
		note.Inherited = l.inherited
		if info := l.Info(); info.State == StateQuarantined {
			note.Kept = "the replica was quarantined: " + info.Reason
		}
	}
	return s.moveAside(layout.DirName(r), note)
}

// Wipe simulates the accidental loss of a replica's directory, for drills. It moves the directory to trash/ without
// updating the open log or the journal. The next Open therefore reports the replica as lost (I10), and removes its
// files. The caller must end the process immediately, because further appends go to the discarded files. Wipe returns
// vtop.ErrUnknownRange if the replica does not exist.
func (s *Store) Wipe(r vtop.Range) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("wipe range %s: this node has no replica of it: %w", r, vtop.ErrUnknownRange)
	}
	to, err := vfs.FreeName(s.fs, s.trashPath(), layout.DirName(r))
	if err == nil {
		s.log.Warn("removing a replica's directory for a drill", "range", r.String(), "replica", l.ReplicaID(), "to", to)
		err = s.fs.Rename(l.dir, to)
	}
	if err != nil {
		return fmt.Errorf("%w: wipe range %s: %w", vtop.ErrStorage, r, err)
	}
	return nil
}

// removeReplica shuts a replica down and calls move. No operation runs on the replica during or after the move.
func (s *Store) removeReplica(r vtop.Range, move func(from string) error) error {
	s.createMu.Lock()
	defer s.createMu.Unlock()
	var forget []journal.Entry
	if l := s.Get(r); l != nil {
		if err := l.shutDown(); err != nil {
			return err
		}
		_, err := s.fs.Stat(l.dir)
		if errors.Is(err, fs.ErrNotExist) { // an earlier attempt moved it and then failed
			err = s.fs.SyncDir(filepath.Dir(l.dir))
		} else if err == nil {
			err = move(l.dir)
		}
		if err != nil {
			return fmt.Errorf("%w: remove the replica of range %s: %w", vtop.ErrStorage, r, err)
		}
		s.table.set(r, nil)
		forget = append(forget, l.key().Forget())
	}
	forget = append(forget, s.table.dropMissing(func(key journal.Key) bool { return key.Range == r })...)
	return s.journal.Write(forget...)
}

// shutDown stops a log permanently. It rejects further appends, waits for the flusher and closes the files.
func (l *Log) shutDown() error {
	l.opMu.Lock()
	l.mu.Lock()
	l.shut, l.checkpoints.pending = true, nil
	err := l.flusher.drainLocked(l.store.stopped)
	journaled := l.buffer.journaled(nil) // only a failed log still has any
	l.mu.Unlock()
	if err == nil && len(journaled) > 0 && l.completeTail(journaled, false) != nil {
		l.flusher.abandon()
	}
	l.opMu.Unlock()
	if err == nil {
		l.close()
		l.store.unreplayed.setAside(l.rng)
	}
	return err
}
