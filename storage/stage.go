package storage

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/staging"
)

// Stage opens or creates the staging area of a range. If it is already open, Stage returns the same Area. Data from
// before a restart is kept: complete segments are trusted like sealed ones, and Area.Begin verifies partial ones
// again.
//
// Errors: vtop.ErrStorage, ErrNotReady (its adoption is committed; call Adopt again), ErrClosed.
func (s *Store) Stage(r vtop.Range) (*staging.Area, error) {
	s.stageMu.Lock()
	defer s.stageMu.Unlock()
	if s.isClosed() {
		return nil, vtop.ErrClosed
	}
	if g := s.stagings[r]; g != nil && !g.Closed() {
		return g, nil
	}
	if _, err := s.fs.Stat(filepath.Join(layout.StagingPath(s.dir, r), layout.ReplicaFile)); err == nil {
		return nil, fmt.Errorf("staging area of range %s: %w: its committed adoption must be finished first", r,
			vtop.ErrNotReady)
	}
	g, err := staging.Open(staging.Config{
		FS: s.fs, DataDir: s.dir, Cluster: s.Identity().Cluster, Range: r, MaxPartial: s.opt.StageFiles,
		CheckSpace: s.checkSpace, Log: s.log.With("range", r.String()),
	})
	if err != nil {
		return nil, fmt.Errorf("staging area of range %s: %w: %w", r, vtop.ErrStorage, err)
	}
	s.stagings[r] = g
	return g, nil
}

// rangesIn lists the ranges that have a directory in parent, which is layout.RangesDir or layout.StagingDir. others are
// the entries that don't name a range.
func (s *Store) rangesIn(parent string) (ranges []vtop.Range, others []string, err error) {
	names, err := s.fs.ReadDir(filepath.Join(s.dir, parent))
	for _, name := range names {
		if r, ok := layout.ParseDirName(name); ok {
			ranges = append(ranges, r)
		} else {
			others = append(others, name)
		}
	}
	return ranges, others, err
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
		if gone, err := s.discard(r); err != nil {
			errs = append(errs, err)
		} else if gone {
			removed = append(removed, r)
		}
	}
	return removed, errors.Join(errs...)
}

// discard closes and removes the staging area of a range. If its adoption is committed, it does nothing and returns
// false.
func (s *Store) discard(r vtop.Range) (bool, error) {
	s.createMu.Lock() // excludes a concurrent adoption
	defer s.createMu.Unlock()
	s.stageMu.Lock()
	defer s.stageMu.Unlock()
	if _, err := s.fs.Stat(filepath.Join(layout.StagingPath(s.dir, r), layout.ReplicaFile)); err == nil {
		return false, nil
	}
	if g := s.stagings[r]; g != nil {
		g.Close()
		delete(s.stagings, r)
	}
	err := s.fs.RemoveAll(layout.StagingPath(s.dir, r))
	if err == nil {
		err = s.fs.SyncDir(filepath.Join(s.dir, layout.StagingDir))
	}
	if err != nil {
		return false, fmt.Errorf("remove the staging area of range %s: %w: %w", r, vtop.ErrStorage, err)
	}
	return true, nil
}

func (s *Store) closeStagings() {
	s.stageMu.Lock()
	defer s.stageMu.Unlock()
	for _, g := range s.stagings {
		g.Close()
	}
}
