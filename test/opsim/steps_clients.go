package opsim

import (
	"fmt"
	"slices"
)

// act notes and runs an action that changes the model.
func (s *site) act(action string, run func() error) error {
	s.note(action)
	return inOrder(run, s.world.settle)
}

func (s *site) writeRecords() error {
	t := s.liveTopic()
	if t == nil {
		return errSkipped
	}
	for range 1 + s.world.rng.IntN(3) {
		if err := s.write(t); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) write(t *topic) error {
	value := s.world.newName("v")
	return s.act(fmt.Sprintf("write %s to %s", value, t.name), func() error { return s.node.write(t, value) })
}

func (s *site) commitOffset() error {
	t := s.liveTopic()
	if t == nil {
		return errSkipped
	}
	return s.act(fmt.Sprintf("commit offset %d of %s", t.end(), t.name), func() error { return s.node.commitOffset(t) })
}

// runTransactions lets one producer commit or abort several transactions.
func (s *site) runTransactions() error {
	p, t := pick(s.world.rng, s.model.producers), s.liveTopic()
	if t == nil {
		return errSkipped
	}
	for range 1 + s.world.rng.IntN(4) {
		if err := s.transact(p, t); err != nil {
			return err
		}
		if err := s.end(p); err != nil {
			return err
		}
	}
	return nil
}

// openTransaction leaves a transaction open for later steps.
func (s *site) openTransaction() error {
	t := s.liveTopic()
	if t == nil {
		return errSkipped
	}
	return s.transact(pick(s.world.rng, s.model.producers), t)
}

func (s *site) endOpenTransaction() error {
	p := pick(s.world.rng, s.model.open())
	if p == nil {
		return errSkipped
	}
	return s.end(p)
}

// transact writes a record in a producer's transaction, and often adds the offset of a topic that it has consumed.
func (s *site) transact(p *producer, t *topic) error {
	value := s.world.newName("v")
	if err := s.act(fmt.Sprintf("%s writes %s to %s", p.id, value, t.name), func() error {
		if err := s.node.initProducer(p); err != nil {
			return err
		}
		return s.node.writeIn(p, t, value)
	}); err != nil || s.chance(3) {
		return err
	}
	in := s.liveTopic()
	return s.act(fmt.Sprintf("%s sends offset %d of %s", p.id, in.end(), in.name),
		func() error { return s.node.sendOffset(p, in) })
}

func (s *site) end(p *producer) error {
	action, commit := p.id+" aborts", !s.chance(3)
	if commit {
		action = p.id + " commits"
	}
	if slices.ContainsFunc(s.model.deleted(), p.uses) {
		s.world.counts["a transaction ends in a deleted topic"]++
	}
	return s.act(action, func() error { return s.endTransaction(p, commit) })
}
