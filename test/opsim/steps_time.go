package opsim

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

const day = 24 * time.Hour

// pauses reach each rule of thinning, and the expiry of points.
var pauses = []time.Duration{3 * time.Hour, 3 * time.Hour, 9 * time.Hour, day, 3 * day, keep - day, keep + day}

// passTime lets hours or days pass, and waits for the next sweep. The clusters are stopped meanwhile, because their
// timers would take minutes of real time.
func (s *site) passTime() error {
	w := s.world
	if len(s.store.points) == 0 {
		return errSkipped
	}
	pause := pauses[w.rng.IntN(len(pauses))]
	for _, each := range w.sites {
		if err := each.prepareFor(pause); err != nil {
			return err
		}
	}
	s.note(fmt.Sprintf("%s pass", pause))
	for _, each := range w.sites {
		if err := each.stop(); err != nil {
			return err
		}
	}
	time.Sleep(pause)
	for _, each := range w.sites {
		if err := each.start(); err != nil {
			return err
		}
	}
	settled := time.Now().Add(3*interval + time.Second)
	for _, each := range w.sites {
		if err := each.awaitPointAfter(settled); err != nil {
			return err
		}
	}
	return nil
}

// prepareFor ends what cannot outlast a pause: a deleted topic waits only a day for its last point, and idle
// transactional ids expire.
func (s *site) prepareFor(pause time.Duration) error {
	for _, p := range s.model.open() {
		if pause >= day || slices.ContainsFunc(s.model.deleted(), p.uses) {
			if err := s.end(p); err != nil {
				return err
			}
		}
	}
	for _, p := range s.model.producers {
		if !p.isOpen() {
			p.as = fsm.Producer{}
		}
	}
	if err := await("remove the deleted topics", func() error {
		if hidden := slices.Collect(s.node.State().HiddenTopics()); len(hidden) > 0 {
			return fmt.Errorf("%s is still hidden", hidden[0].Name)
		}
		return nil
	}); err != nil {
		return err
	}
	return s.world.settle()
}

// awaitPointAfter waits for a point of the schedule. A sweep follows it if the node has led for three intervals.
func (s *site) awaitPointAfter(at time.Time) error {
	return await("take the next points", func() error {
		if b := s.node.State().Backups(); b.Last.At < at.UnixMilli() {
			return fmt.Errorf("the last one is too old, and the last failure is %q", b.Failure)
		}
		return nil
	})
}
