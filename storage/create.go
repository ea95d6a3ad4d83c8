package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
)

// createParallel is how many replicas are created in parallel, so that the disk can combine their syncs.
const createParallel = 32

// Create durably creates an empty replica whose log begins at start. If the replica already exists with the same id,
// Create returns it. If one exists with another id, Create fails; see SetAside. If the journal knows the replica but
// its directory is missing, the error is vtop.ErrReplicaLost.
//
// An empty replica must never take the place of one that has acknowledged records (I10). The caller must therefore
// check, with up-to-date metadata, that the replica id is new or that the range has never started an epoch.
func (s *Store) Create(r vtop.Range, id vtop.ReplicaID, start vtop.Offset) (*Log, error) {
	logs, err := s.createAll([]replicaMeta{{rng: r, replicaID: id, base: start}})
	if err != nil {
		return nil, err
	}
	return logs[0], nil
}

// NewReplica names a replica to create.
type NewReplica struct {
	Range     vtop.Range
	ReplicaID vtop.ReplicaID
}

// CreateAll creates many replicas, each beginning at offset 0. It syncs their files in parallel and their parent
// directory once. If it returns an error, the replicas that did not fail have still been created.
func (s *Store) CreateAll(replicas []NewReplica) error {
	metas := make([]replicaMeta, len(replicas))
	for i, n := range replicas {
		metas[i] = replicaMeta{rng: n.Range, replicaID: n.ReplicaID}
	}
	_, err := s.createAll(metas)
	return err
}

func (s *Store) createAll(metas []replicaMeta) ([]*Log, error) {
	cluster := s.Identity().Cluster
	logs, errs := make([]*Log, len(metas)), make([]error, len(metas))
	made := make([]bool, len(metas))
	s.createMu.Lock()
	defer s.createMu.Unlock()
	for i := range metas {
		metas[i].cluster, metas[i].tag = cluster, newTag()
		logs[i], errs[i] = s.existing(metas[i])
		made[i] = logs[i] == nil && errs[i] == nil
	}
	if !slices.Contains(made, true) {
		return logs, errors.Join(errs...)
	}
	// All replicas finish one step before the next begins. They share blocks of the file system, which the first sync
	// then writes for all of them.
	for _, step := range []func(replicaMeta) error{s.buildNewDir, s.syncNewDir, s.renameNewDir} {
		parallel.For(len(metas), createParallel, func(i int) {
			if !made[i] {
				return
			}
			if err := step(metas[i]); err != nil {
				made[i], errs[i] = false, fmt.Errorf("%w: create replica %d of range %s: %w", vtop.ErrStorage,
					metas[i].replicaID, metas[i].rng, err)
			}
		})
	}
	if err := s.fs.SyncDir(filepath.Join(s.dir, layout.RangesDir)); err != nil {
		return nil, errors.Join(append(errs, fmt.Errorf("%w: create replicas: %w", vtop.ErrStorage, err))...)
	}
	if err := s.markNew(metas, made); err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	for i, meta := range metas {
		if made[i] {
			logs[i] = s.addCreated(meta)
		}
	}
	return logs, errors.Join(errs...)
}

// markNew records new replicas in the journal with one sync. From then on a missing directory is detected, and each
// replica has a durable mark, initially at its log start.
func (s *Store) markNew(metas []replicaMeta, made []bool) error {
	var entries []journal.Entry
	for i, meta := range metas {
		if made[i] {
			entries = append(entries, journal.Key{Range: meta.rng, ReplicaID: meta.replicaID}.Mark(meta.base))
		}
	}
	return s.journal.Write(entries...)
}

// existing returns the replica if it already exists.
func (s *Store) existing(meta replicaMeta) (*Log, error) {
	if meta.replicaID == 0 || meta.rng.Index < 0 || meta.base < 0 {
		return nil, fmt.Errorf("create replica %d of range %s at %d: invalid replica id, range index or offset",
			meta.replicaID, meta.rng, meta.base)
	}
	l := s.Get(meta.rng)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, vtop.ErrClosed
	}
	switch reason, gone := s.missing[journal.Key{Range: meta.rng, ReplicaID: meta.replicaID}]; {
	case gone:
		return nil, fmt.Errorf("create replica %d of range %s: %w: %s", meta.replicaID, meta.rng, vtop.ErrReplicaLost,
			lostReason(reason))
	case l == nil:
		return nil, nil
	case l.replicaID != meta.replicaID:
		return nil, fmt.Errorf("create replica %d of range %s: replica %d already exists; set it aside first", meta.replicaID,
			meta.rng, l.replicaID)
	}
	return l, nil
}

// newDir is the directory of a new replica under its temporary name. It gets its final name once it is durable. As a
// result, a replica directory without a valid file `replica` always indicates damage.
func (s *Store) newDir(r vtop.Range) replicaDir {
	return replicaDir{s.fs, r, filepath.Join(s.dir, layout.RangesDir, newPrefix+layout.DirName(r))}
}

func (s *Store) buildNewDir(meta replicaMeta) error {
	d := s.newDir(meta.rng)
	if err := s.fs.RemoveAll(d.dir); err != nil {
		return err
	}
	if err := s.fs.MkdirAll(d.dir); err != nil {
		return err
	}
	if meta.base > 0 {
		if err := d.writeSnapshot(meta.base, nil); err != nil {
			return err
		}
	}
	return d.writeUnsynced(filepath.Join(d.dir, layout.ReplicaFile), meta.encode())
}

func (s *Store) syncNewDir(meta replicaMeta) error {
	d := s.newDir(meta.rng)
	f, err := s.fs.OpenRW(filepath.Join(d.dir, layout.ReplicaFile))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), s.fs.SyncDir(d.dir))
}

func (s *Store) renameNewDir(meta replicaMeta) error {
	name := layout.DirName(meta.rng)
	final := filepath.Join(s.dir, layout.RangesDir, name)
	if _, err := s.fs.Stat(final); err == nil {
		if err := s.moveReplicaAside(meta.rng, "left over from a failed attempt to create the replica"); err != nil {
			return err
		}
	}
	return s.fs.Rename(s.newDir(meta.rng).dir, final)
}

// addCreated publishes a new replica whose directory and mark are durable. It is empty, so nothing has to be read.
func (s *Store) addCreated(meta replicaMeta) *Log {
	l := s.newLog(meta.rng, meta.replicaID)
	l.marked = meta.base
	l.applyRecoveryLocked(&recovery{log: l, meta: meta, end: meta.base, suspect: -1})
	s.setLog(meta.rng, l)
	return l
}
