package storage

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/staging"
)

// stagings has the open staging areas of a store.
type stagings struct {
	*storeDir
	// mu is held while areas are opened or removed. It is taken after Store.createMu.
	mu    iolock.Mutex
	areas map[vtop.Range]*staging.Area
}

// isCommitted reports whether the adoption of a range's area has passed its commit point.
func (g *stagings) isCommitted(r vtop.Range) bool {
	_, err := g.fs.Stat(filepath.Join(layout.StagingPath(g.dir, r), layout.ReplicaFile))
	return err == nil
}

// Stage opens or creates the staging area of a range. If it is already open, Stage returns the same Area. Data from
// before a restart is kept: complete segments are trusted like sealed ones, and Area.Begin verifies partial ones
// again.
//
// Errors: vtop.ErrStorage, ErrNotReady (its adoption is committed; call Adopt again), ErrClosed.
func (s *Store) Stage(r vtop.Range) (*staging.Area, error) {
	s.stagings.mu.Lock()
	defer s.stagings.mu.Unlock()
	if s.table.isClosed() {
		return nil, vtop.ErrClosed
	}
	if g := s.stagings.areas[r]; g != nil && !g.Closed() {
		return g, nil
	}
	if s.stagings.isCommitted(r) {
		return nil, fmt.Errorf("staging area of range %s: %w: its committed adoption must be finished first", r,
			vtop.ErrNotReady)
	}
	g, err := staging.Open(staging.Config{
		FS: s.fs, DataDir: s.dir, Cluster: s.Identity().Cluster, Range: r, MaxPartial: s.opt.StageFiles,
		CheckSpace: s.space.check, Log: s.log.With("range", r.String()),
	})
	if err != nil {
		return nil, fmt.Errorf("staging area of range %s: %w: %w", r, vtop.ErrStorage, err)
	}
	s.stagings.areas[r] = g
	return g, nil
}

// SweepStaging closes and removes the staging areas that no repair needs, as decided by keep, and returns their
// ranges. It never removes an area whose adoption is committed.
func (s *Store) SweepStaging(keep func(vtop.Range) bool) (removed []vtop.Range, err error) {
	ranges, _, err := s.rangesIn(layout.StagingDir)
	if err != nil {
		return nil, fmt.Errorf("list the staging areas: %w: %w", vtop.ErrStorage, err)
	}
	var errs []error
	for _, r := range ranges {
		if keep(r) { // ask just before the removal: a repair may have started while other areas were removed
			continue
		}
		s.createMu.Lock()
		gone, err := s.stagings.discard(r)
		s.createMu.Unlock()
		if errs = append(errs, err); gone {
			removed = append(removed, r)
		}
	}
	return removed, errors.Join(errs...)
}

// discard closes and removes the staging area of a range. If its adoption is committed, it does nothing and returns
// false. The caller holds Store.createMu, which excludes a concurrent adoption.
func (g *stagings) discard(r vtop.Range) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isCommitted(r) {
		return false, nil
	}
	if area := g.areas[r]; area != nil {
		area.Close()
		delete(g.areas, r)
	}
	err := g.fs.RemoveAll(layout.StagingPath(g.dir, r))
	if err == nil {
		err = g.fs.SyncDir(filepath.Join(g.dir, layout.StagingDir))
	}
	if err != nil {
		return false, fmt.Errorf("remove the staging area of range %s: %w: %w", r, vtop.ErrStorage, err)
	}
	return true, nil
}

// forget drops an area whose directory has become a replica.
func (g *stagings) forget(r vtop.Range) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.areas, r)
}

func (g *stagings) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, area := range g.areas {
		area.Close()
	}
}
