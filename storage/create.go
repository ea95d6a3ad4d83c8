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
		logs[i], errs[i] = creation{s, metas[i]}.existing()
		made[i] = logs[i] == nil && errs[i] == nil
	}
	if !slices.Contains(made, true) {
		return logs, errors.Join(errs...)
	}
	// All replicas finish one step before the next begins. They share blocks of the file system, which the first sync
	// then writes for all of them.
	for _, step := range []func(creation) error{creation.build, creation.sync, creation.rename} {
		parallel.For(len(metas), createParallel, func(i int) {
			if !made[i] {
				return
			}
			if err := step(creation{s, metas[i]}); err != nil {
				made[i], errs[i] = false, fmt.Errorf("%w: create replica %d of range %s: %w", vtop.ErrStorage,
					metas[i].replicaID, metas[i].rng, err)
			}
		})
	}
	if err := s.fs.SyncDir(filepath.Join(s.dir, layout.RangesDir)); err != nil {
		return nil, errors.Join(append(errs, fmt.Errorf("%w: create replicas: %w", vtop.ErrStorage, err))...)
	}
	// From this one sync on, a missing directory is detected, and each replica has a durable mark at its log start.
	var marks []journal.Entry
	for i, meta := range metas {
		if made[i] {
			marks = append(marks, meta.key().Mark(meta.base))
		}
	}
	if err := s.journal.Write(marks...); err != nil {
		return nil, errors.Join(append(errs, err)...)
	}
	for i, meta := range metas {
		if made[i] {
			logs[i] = creation{s, meta}.publish()
		}
	}
	return logs, errors.Join(errs...)
}

// creation has the steps that create one replica. Store.createMu is held during all of them.
type creation struct {
	store *Store
	replicaMeta
}

// existing returns the replica if it already exists.
func (c creation) existing() (*Log, error) {
	if c.replicaID == 0 || c.rng.Index < 0 || c.base < 0 {
		return nil, fmt.Errorf("create replica %d of range %s at %d: invalid replica id, range index or offset",
			c.replicaID, c.rng, c.base)
	}
	l := c.store.Get(c.rng)
	if err := c.store.table.checkNew(c.key()); err != nil || l == nil {
		return nil, err
	}
	if l.replicaID != c.replicaID {
		return nil, fmt.Errorf("create replica %d of range %s: replica %d already exists; set it aside first", c.replicaID,
			c.rng, l.replicaID)
	}
	return l, nil
}

func (c creation) build() error {
	d := c.store.newDir(c.rng)
	if err := d.fs.RemoveAll(d.dir); err != nil {
		return err
	}
	if err := d.fs.MkdirAll(d.dir); err != nil {
		return err
	}
	if c.base > 0 {
		if err := d.writeSnapshot(c.base, nil); err != nil {
			return err
		}
	}
	return d.writeUnsynced(filepath.Join(d.dir, layout.ReplicaFile), c.encode())
}

func (c creation) sync() error {
	d := c.store.newDir(c.rng)
	f, err := d.fs.OpenRW(filepath.Join(d.dir, layout.ReplicaFile))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), d.fs.SyncDir(d.dir))
}

func (c creation) rename() error {
	final := layout.RangePath(c.store.dir, c.rng)
	if _, err := c.store.fs.Stat(final); err == nil {
		if err := c.store.moveReplicaAside(c.rng, "left over from a failed attempt to create the replica"); err != nil {
			return err
		}
	}
	return c.store.fs.Rename(c.store.newDir(c.rng).dir, final)
}

// publish adds a new replica whose directory and mark are durable. It is empty, so nothing has to be read.
func (c creation) publish() *Log {
	l := c.store.newLog(c.rng, c.replicaID)
	l.marked = c.base
	l.newRecovery(c.replicaMeta, 0, trustNothing).applyLocked()
	c.store.table.set(c.rng, l)
	return l
}
