package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
)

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
	slots := make(chan struct{}, openParallel)
	var wait sync.WaitGroup
	s.createMu.Lock()
	defer s.createMu.Unlock()
	for i := range metas {
		meta := &metas[i]
		meta.cluster, meta.tag = cluster, newTag()
		if logs[i], errs[i] = s.existing(*meta); logs[i] != nil || errs[i] != nil {
			continue
		}
		slots <- struct{}{}
		wait.Go(func() {
			errs[i] = s.createDir(*meta)
			made[i] = errs[i] == nil
			<-slots
		})
	}
	wait.Wait()
	if err := s.fs.SyncDir(filepath.Join(s.dir, layout.RangesDir)); err != nil {
		return nil, errors.Join(append(errs, fmt.Errorf("%w: create replicas: %w", vtop.ErrStorage, err))...)
	}
	if err := s.markNew(metas, made); err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	for i, meta := range metas {
		if made[i] {
			logs[i], errs[i] = s.addCreated(meta)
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
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, vtop.ErrClosed
	}
	l := s.logs[meta.rng]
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

// createDir builds the directory under a temporary name and then renames it. As a result, a replica directory without
// the file `replica` always indicates damage.
func (s *Store) createDir(meta replicaMeta) error {
	root := filepath.Join(s.dir, layout.RangesDir)
	tmp := filepath.Join(root, newPrefix+layout.DirName(meta.rng))
	err := s.fs.RemoveAll(tmp)
	if err == nil {
		err = s.fs.MkdirAll(tmp)
	}
	dir := replicaDir{s.fs, meta.rng, tmp}
	if err == nil && meta.base > 0 {
		err = dir.writeSnapshot(meta.base, nil)
	}
	if err == nil {
		err = dir.writeMeta(meta)
	}
	if _, missing := s.fs.Stat(filepath.Join(root, layout.DirName(meta.rng))); err == nil && missing == nil {
		err = s.moveAside(layout.DirName(meta.rng), "left over from a failed attempt to create the replica")
	}
	if err == nil {
		err = s.fs.Rename(tmp, filepath.Join(root, layout.DirName(meta.rng)))
	}
	if err != nil {
		return fmt.Errorf("%w: create replica %d of range %s: %w", vtop.ErrStorage, meta.replicaID, meta.rng, err)
	}
	return nil
}

// addCreated opens a replica whose directory is durable.
func (s *Store) addCreated(meta replicaMeta) (*Log, error) {
	l := s.newLog(meta.rng, meta.replicaID)
	if l.open(""); l.Err() != nil {
		return nil, l.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs[meta.rng] = l
	return l, nil
}
