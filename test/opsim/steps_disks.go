package opsim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (s *site) restart() error {
	s.note("restart")
	return s.whileStopped(func() error { return nil })
}

func (s *site) keepSnapshot() (err error) {
	if len(s.model.topics) == 0 || s.hasSnapshot() && !s.chance(3) {
		return errSkipped
	}
	s.note("take a snapshot of the disk")
	s.snapshot, err = s.takeSnapshot()
	return err
}

// hasSnapshot reports whether the cluster has a snapshot whose tiered records the store must still have.
func (s *site) hasSnapshot() bool {
	return s.snapshot != nil && time.Since(s.snapshot.at) < keep-time.Hour
}

// rollBack continues from the snapshot, with or without vtopd recover.
func (s *site) rollBack() error {
	if !s.hasSnapshot() {
		return errSkipped
	}
	withRecover := s.chance(2)
	s.note(fmt.Sprintf("roll back to the snapshot (vtopd recover: %t)", withRecover))
	s.world.counts["a disk is rolled back"]++
	if err := s.whileStopped(func() error {
		s.model, s.settled = s.snapshot.resume(), s.snapshot.resume()
		if !withRecover {
			s.model.endLineages()
		}
		if err := replaceDir(s.snapshot.dir, s.dir); err != nil || !withRecover {
			return err
		}
		return s.runRecover()
	}); err != nil || s.chance(2) {
		return err
	}
	return s.claim()
}

func (s *site) recoverMetadata() error {
	s.note("vtopd recover")
	return s.whileStopped(s.runRecover)
}

// runRecover is vtopd recover. It fences all producers.
func (s *site) runRecover() error {
	recovery, err := cluster.PlanRecovery(s.dir, nil, s.world.log)
	if err != nil {
		return err
	}
	for _, p := range s.model.producers {
		s.model.fence(p)
	}
	for _, t := range s.model.live() {
		t.noteLoss()
	}
	return errors.Join(recovery.Apply(), recovery.Close())
}

// clone starts a second cluster on a copy of the disk. It gets the same store, a copy of it, or an empty one.
func (s *site) clone() error {
	w := s.world
	if len(w.sites) > 1 || len(s.model.topics) == 0 {
		return errSkipped
	}
	disk, err := s.takeSnapshot()
	if err != nil {
		return err
	}
	st, kind := s.storeForClone(disk)
	disk.model.endLineages()
	c := w.newSite(st, disk.model)
	s.note(fmt.Sprintf("clone to %s, with %s (%s)", c.name, kind, st.url))
	w.counts["a clone starts"]++
	c.dir, w.sites = disk.dir, append(w.sites, c)
	if st != s.store {
		return inOrder(c.start, c.claim)
	}
	return inOrder(c.start, c.backUp, s.backUp) // each cluster recognizes the other by a point
}

// storeForClone chooses the store of a clone, and describes it. An empty one lacks the points of deleted topics.
func (s *site) storeForClone(disk *snapshot) (st *store, kind string) {
	if s.chance(3) {
		return s.store, "the same store"
	}
	st = s.world.newStore()
	if len(disk.tiered) > 0 || s.chance(2) {
		st.copyFrom(s.store)
		return st, "a copy of the store"
	}
	for _, t := range disk.model.deleted() {
		t.unprotected = true
	}
	return st, "an empty store"
}

// claim claims the store. It first stops any other cluster that uses the store, permanently.
func (s *site) claim() error {
	w := s.world
	if err := w.settle(); err != nil {
		return err
	}
	for _, other := range w.sitesWith(s.store) {
		if other == s {
			continue
		}
		other.note("stop permanently")
		w.sites = slices.DeleteFunc(w.sites, func(listed *site) bool { return listed == other })
		if err := other.stop(); err != nil {
			return err
		}
	}
	s.note("store claim")
	_, err := call(s.node, adminapi.ClaimStore, "", adminapi.None{})
	return err
}
