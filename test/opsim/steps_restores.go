package opsim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// restoreTopic restores a topic from this cluster's store or from that of the other one, often under its own name
// if that is free. Only a point of another history may be refused, or one that has expired meanwhile.
func (s *site) restoreTopic() error {
	from, p := s.choosePoint()
	if p == nil || len(p.restorable()) == 0 || len(s.model.live()) >= maxTopics {
		return errSkipped
	}
	t := pick(s.world.rng, p.restorable()).restored()
	req := adminapi.RestoreRequest{From: from.url, Point: p.key.Name(), Topics: []string{t.name},
		As: s.world.newName("r"), Groups: true}
	if !s.model.isTaken(t.name) && !s.chance(4) {
		req.As, req.Groups = t.name, false
		t.noteLoss()
		s.world.counts["a topic is restored under its own name"]++
	} else {
		t.lineage, t.lostAt = newLineage(), 0
	}
	action := fmt.Sprintf("restore --from %s --point %s --topic %s --as %s (own history: %t)", from.url, p.name, t.name,
		req.As, s.isOwn(p))
	err := s.act(action, func() error {
		err := s.node.restore(req)
		if isRefusal(err) && (!s.isOwn(p) || !from.bucket.has(p.key)) {
			s.note("refused: " + err.Error())
			return nil
		} else if err != nil {
			return fmt.Errorf("restore %s of %s: %w", t.name, p.name, err)
		}
		if t.name = req.As; s.isOwn(p) {
			s.world.counts["a topic of the own history is restored"]++
		} else {
			s.world.counts["a topic of another history is restored"]++
		}
		return s.addTopic(t)
	})
	if err != nil || s.isOwn(p) || !slices.Contains(s.model.live(), t) {
		return err
	}
	return s.tryProducers(t)
}

// tryProducers runs a transaction of each producer in a topic. If the topic is of another history, in which the same
// producer was further, only its next transactions would fail.
func (s *site) tryProducers(t *topic) error {
	for _, p := range s.model.producers {
		if err := s.transact(p, t); err != nil {
			return err
		}
		if err := s.end(p); err != nil {
			return err
		}
	}
	return nil
}

// choosePoint prefers a point of another history. It returns nil if the chosen store has none.
func (s *site) choosePoint() (*store, *point) {
	for _, from := range s.world.stores {
		if others := slices.DeleteFunc(from.kept(), s.isOwn); len(others) > 0 && !s.chance(3) {
			return from, pick(s.world.rng, others)
		}
	}
	from := s.world.stores[s.world.rng.IntN(len(s.world.stores))]
	return from, pick(s.world.rng, from.kept())
}

func (s *site) isOwn(p *point) bool { return slices.Contains(s.model.points, p.key) }

// drill restores all of a point into a new cluster, and reads and writes there. No history may be refused.
func (s *site) drill() (err error) {
	p := pick(s.world.rng, s.store.kept())
	if p == nil || len(p.restorable()) == 0 {
		return errSkipped
	}
	scratch := s.world.newSite(nil, newModel())
	s.note(fmt.Sprintf("restore --point %s into the new cluster %s", p.name, scratch.name))
	if err := scratch.start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, scratch.stop()) }()
	err = scratch.restoreAll(s.store, p)
	if !s.store.bucket.has(p.key) { // it has expired meanwhile
		return nil
	}
	s.world.counts["a point is restored into a new cluster"]++
	return err
}

func (s *site) restoreAll(from *store, p *point) error {
	if err := s.node.restore(adminapi.RestoreRequest{From: from.url, Point: p.key.Name()}); err != nil {
		return fmt.Errorf("restore %s: %w", p.name, err)
	}
	for _, t := range p.restorable() {
		t = t.restored()
		t.noteLoss()
		if err := s.addTopic(t); err != nil {
			return err
		}
		if err := s.node.write(t, s.world.newName("v")); err != nil {
			return err
		}
	}
	return s.checkTopics()
}
