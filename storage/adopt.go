package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/staging"
)

// Adoption describes the initial contents of a replica that is built from staged segments.
type Adoption struct {
	// Base is the base offset of the first segment. If nothing is sealed yet, it is the base of the leader's first
	// segment. Producers is the encoded producer state at Base. Log.Sealed returns both.
	Base      vtop.Offset
	Producers []byte
	// LogStart is the leader's log start. It lies between Base and the end of the last segment, and equals Base if
	// Segments is empty.
	LogStart vtop.Offset
	// Segments must be in order, contiguous from Base, and complete in the staging area. Any other staged segments
	// are dropped.
	Segments []staging.Ref
	// Replaces is the id of the range's existing replica on this node, or 0. Adopt replaces an existing replica only if
	// it is lost or named here.
	Replaces vtop.ReplicaID
}

// end is where the adopted log ends.
func (a *Adoption) end() vtop.Offset {
	if n := len(a.Segments); n > 0 {
		return a.Segments[n-1].End
	}
	return a.Base
}

func (a *Adoption) check(opt *Options) error {
	at := a.Base
	for _, seg := range a.Segments {
		if seg.Base != at || seg.End <= seg.Base {
			return fmt.Errorf("segment %d to %d does not follow offset %d", seg.Base, seg.End, at)
		}
		at = seg.End
	}
	if a.Base < 0 || a.LogStart < a.Base || a.LogStart > at {
		return fmt.Errorf("log start %d is not between %d and %d", a.LogStart, a.Base, at)
	}
	if a.Base == 0 && len(a.Producers) > 0 {
		return errors.New("the producer state at offset 0 must be empty")
	}
	_, err := producers.Decode(opt.producers(), a.Producers)
	return err
}

// Adopt atomically turns the staging area of range r into replica id (I11), including segments, epochs, producer
// state and log start. A crash before the commit point leaves the staging area and any existing replica in place. A
// crash after it leaves the new replica. After a disk error, repeating the call or restarting resumes the adoption.
//
// An existing replica is set aside in the same step, and the new replica inherits its promise (I6). The returned log
// is open. Its log end and its durable mark are at the end of the last segment. If the replica was already adopted,
// Adopt returns it.
//
// Adopt fails without changing anything if:
//   - the existing replica is neither lost nor named by Replaces, or does not have a lower id;
//   - the segments are not contiguous, or not completely staged (vtop.ErrNotReady);
//   - replaying the first segment on top of Producers does not give the state in its manifest (vtop.ErrDamaged).
func (s *Store) Adopt(r vtop.Range, id vtop.ReplicaID, a Adoption) (*Log, error) {
	l, err := adopter{s, r, id, &a}.run()
	if err != nil {
		return l, fmt.Errorf("adopt replica %d of range %s: %w", id, r, err)
	}
	s.log.Info("adopted a repaired replica", "range", r.String(), "replica", uint64(id), "base", a.Base, "end", a.end(),
		"segments", len(a.Segments))
	return l, nil
}

// adopter is one attempt to turn the staging area of a range into a replica. Only the steps up to the commit point need
// the Adoption. Store.createMu is held throughout, except during Open.
type adopter struct {
	store *Store
	rng   vtop.Range
	id    vtop.ReplicaID
	*Adoption
}

func (a adopter) run() (*Log, error) {
	s, r, id := a.store, a.rng, a.id
	if err := a.check(&s.opt); err != nil {
		return nil, err
	}
	if id == 0 || r.Index < 0 {
		return nil, errors.New("invalid replica id or range index")
	}
	s.createMu.Lock()
	defer s.createMu.Unlock()
	if s.table.isClosed() {
		return nil, vtop.ErrClosed
	}
	committed, err := s.committedAdoption(r)
	if err != nil {
		return nil, err
	}
	if committed.replicaID == 0 && !a.isMoved() {
		if old, err := a.checkOld(); old != nil || err != nil {
			return old, err
		}
		if err := a.commit(); err != nil {
			return nil, err
		}
	}
	adopted := cmp.Or(committed.replicaID, id) // an adoption that was committed earlier must be finished first
	if err := (adopter{store: s, rng: r, id: adopted}).finish(); err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	l := s.newLog(r, adopted)
	l.open(trustNothing)
	s.table.set(r, l)
	if adopted != id {
		return nil, fmt.Errorf("%w: finished an earlier adoption of replica %d instead; stage the segments again",
			vtop.ErrNotReady, adopted)
	}
	a.setStart(l)
	return l, l.Err()
}

// setStart sets the log start of an adopted replica.
func (a adopter) setStart(l *Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.start = min(max(a.LogStart, l.start), l.end)
}

// checkOld returns an error if the new replica may not replace the existing one. If the new replica was already
// adopted, it returns its log.
func (a adopter) checkOld() (*Log, error) {
	old, id := a.store.Get(a.rng), a.id
	if old == nil {
		return nil, nil
	}
	info := old.Info()
	if info.ReplicaID == id && info.State == StateFailed { // adopted earlier, but opening it hit a disk error
		if err := old.Reopen(); err != nil {
			return nil, err
		}
		a.setStart(old)
		info = old.Info()
	}
	switch {
	case info.ReplicaID == id && old.Err() == nil && info.End >= a.end():
		return old, nil
	case info.ReplicaID == id:
		return nil, fmt.Errorf("the replica already exists (%s, offsets %d to %d) and does not match the adoption",
			info.State, info.Start, info.End)
	case info.ReplicaID > id:
		return nil, fmt.Errorf("%w: the newer replica %d exists", vtop.ErrFenced, info.ReplicaID)
	case info.State != StateLost && (a.Replaces == 0 || a.Replaces != info.ReplicaID):
		return nil, fmt.Errorf("replica %d exists (state %s): it must be lost, or be named as the replica to replace",
			info.ReplicaID, info.State)
	}
	return nil, nil
}

// commit adds the remaining files of a replica to the staging area. It writes the file `replica` last, which
// is the commit point: no other code creates that file in a staging area. Until that file is durable, only the
// staging area has changed.
func (a adopter) commit() error {
	s, r, id := a.store, a.rng, a.id
	g, err := s.Stage(r)
	if err != nil {
		return err
	}
	if err := g.PrepareAdoption(a.Segments, a.Producers, s.opt.producers()); err != nil {
		return err
	}
	dir := s.stageDir(r)
	if a.Base > 0 {
		err = dir.writeSnapshot(a.Base, a.Producers)
	}
	if err == nil {
		err = s.fs.SyncDir(dir.dir)
	}
	if err == nil {
		err = dir.writeMeta(replicaMeta{cluster: s.Identity().Cluster, rng: r, replicaID: id, base: a.Base, tag: newTag()})
	}
	if err != nil {
		return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	return nil
}

// isMoved reports whether an earlier attempt moved the replica into place and then failed.
func (a adopter) isMoved() bool {
	s, r, id := a.store, a.rng, a.id
	if old := s.Get(r); old != nil && old.replicaID == id {
		return false
	}
	meta, err := s.rangeDir(r).readMeta()
	return err == nil && meta.rng == r && meta.replicaID == id
}

// finish runs the steps that follow the commit point. Every step is idempotent.
func (a adopter) finish() error {
	s, r, id := a.store, a.rng, a.id
	_, older := s.promisesOf(r, id)
	committed, err := s.committedAdoption(r)
	if err == nil && committed.replicaID == id { // otherwise the directory was already moved
		err = a.move(committed.base)
	}
	if err != nil {
		return err
	}
	for _, parent := range []string{layout.RangesDir, layout.StagingDir} {
		if err := s.fs.SyncDir(filepath.Join(s.dir, parent)); err != nil {
			return err
		}
	}
	s.stagings.forget(r)
	s.table.set(r, nil)
	s.table.dropMissing(func(key journal.Key) bool {
		return key == journal.Key{Range: r, ReplicaID: id} || slices.Contains(older, key.Forget())
	})
	return s.journal.Write(older...)
}

// move moves a committed staging area into place. It writes the new replica's promise and marks to the
// journal, shuts down the old replica and sets it aside, and renames the staging directory.
func (a adopter) move(base vtop.Offset) error {
	s, r, id := a.store, a.rng, a.id
	from, to := layout.StagingPath(s.dir, r), layout.RangePath(s.dir, r)
	if err := s.fs.SyncDir(from); err != nil { // commit may have failed before it synced the directory
		return err
	}
	if old := s.Get(r); old != nil {
		if err := old.shutDown(); err != nil {
			return err
		}
	}
	end, err := s.stageDir(r).lastSealedEnd(base)
	if err != nil {
		return err
	}
	promised, _ := s.promisesOf(r, id)
	key := journal.Key{Range: r, ReplicaID: id}
	entries := []journal.Entry{key.Mark(end), key.Sealed(end)}
	if promised != vtop.NoEpoch {
		entries = append(entries, key.Promise(promised))
	}
	if err := s.journal.Write(entries...); err != nil {
		return err
	}
	if _, err := s.fs.Stat(to); err == nil {
		if err := s.moveReplicaAside(r, fmt.Sprintf("replaced by the repaired replica %d", id)); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return s.fs.Rename(from, to)
}

// lastSealedEnd returns the end of the last segment that has a manifest, or base if none has.
func (d *replicaDir) lastSealedEnd(base vtop.Offset) (vtop.Offset, error) {
	files, err := d.fs.ReadDir(d.dir)
	if err != nil {
		return 0, err
	}
	for _, file := range slices.Backward(files) {
		if name, ok := manifest.ParseName(file, layout.Manifest); ok {
			m, err := d.readManifest(name)
			if err != nil {
				return 0, err
			}
			return m.End, nil
		}
	}
	return base, nil
}

// promisesOf returns the highest promise that any local replica of the range has made. It also returns the journal
// entries that remove the replicas older than id.
func (s *Store) promisesOf(r vtop.Range, id vtop.ReplicaID) (promised vtop.Epoch, forget []journal.Entry) {
	for _, key := range s.journal.Keys() {
		if key.Range != r {
			continue
		}
		promised = max(promised, s.journal.Get(key).Promise)
		if key.ReplicaID < id {
			forget = append(forget, key.Forget())
		}
	}
	if old := s.Get(r); old != nil {
		promised = max(promised, old.Promised())
	}
	return promised, forget
}
