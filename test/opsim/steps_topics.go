package opsim

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// maxTopics limits the live topics of a cluster, so that steps meet in them.
const maxTopics = 6

// createTopic often uses the name of a deleted topic.
func (s *site) createTopic() error {
	t := &topic{name: string(rune('a' + s.world.rng.IntN(2))), tiered: s.chance(2), offsets: map[string]vtop.Offset{},
		lineage: newLineage()}
	if s.model.isTaken(t.name) || len(s.model.live()) >= maxTopics {
		return errSkipped
	}
	config := map[string]string{"retention.ms": "-1"}
	if t.tiered {
		config["remote.storage.enable"], config["local.retention.ms"] = "true", "1"
	}
	if err := s.act(fmt.Sprintf("topic create %s (tiered: %t)", t.name, t.tiered), func() error {
		req := adminapi.CreateTopicRequest{Name: t.name, Ranges: 1, Replicas: 1, Config: config}
		if _, err := call(s.node, adminapi.CreateTopic, "", req); err != nil {
			return err
		}
		return s.addTopic(t)
	}); err != nil {
		return err
	}
	return s.write(t)
}

// addTopic adds a topic to the model that the cluster has created or restored.
func (s *site) addTopic(t *topic) (err error) {
	t.number = s.world.newNumber("topic")
	t.id, err = s.idOf(t.name)
	s.model.topics = append(s.model.topics, t)
	return err
}

// seal seals a segment. In a tiered topic, it then takes a point, and waits until the segment has left the disk.
func (s *site) seal() error {
	t := s.liveTopic()
	if t == nil {
		return errSkipped
	}
	if r, _ := s.node.State().Range(t.rangeID()); t.end() <= r.LogStart { // the disk has nothing to seal
		if err := s.write(t); err != nil {
			return err
		}
	}
	s.note("seal " + t.name)
	if err := await("seal", func() error {
		_, err := call(s.node, adminapi.SealRange, t.name, adminapi.SealRequest{})
		return err
	}); err != nil || !t.tiered {
		return err
	}
	if err := s.backUp(); err != nil || slices.ContainsFunc(t.records, func(r record) bool { return r.openIn != "" }) {
		return err
	}
	return await("tier the sealed segments", func() error {
		st := s.node.State()
		if r, _ := st.Range(t.rangeID()); r.LogStart < r.CatalogueEnd && st.Backups().Stuck == "" {
			return fmt.Errorf("the disk has the sealed offsets %d to %d", r.LogStart, r.CatalogueEnd)
		}
		return nil
	})
}

func (s *site) backUp() error { return s.act("backup now", s.node.backUp) }

// deleteTopic prefers a topic that an open transaction uses.
func (s *site) deleteTopic() error {
	t := s.liveTopic()
	if p := pick(s.world.rng, s.model.open()); p != nil && s.chance(2) {
		t = pick(s.world.rng, s.model.topicsWith(func(t *topic) bool { return t.isLive() && p.uses(t) }))
	}
	if t == nil {
		return errSkipped
	}
	if err := s.act("topic delete "+t.name, func() error {
		_, err := call(s.node, adminapi.DeleteTopic, t.name, adminapi.TopicRequest{})
		t.deletedAt = time.Now()
		s.noteAborts(t)
		return err
	}); err != nil || s.chance(2) {
		return err
	}
	return s.backUp()
}

// undeleteTopic must succeed, unless the topic's last point has expired or was given up.
func (s *site) undeleteTopic() error {
	t := pick(s.world.rng, s.model.deleted())
	if t == nil {
		return errSkipped
	}
	req := adminapi.UndeleteRequest{ID: t.id.String(), As: t.name}
	if s.model.isTaken(t.name) {
		req.As = s.world.newName("u")
	}
	return s.act(fmt.Sprintf("topic undelete %s --as %s", t.name, req.As), func() error {
		plan, err := call(s.node, adminapi.UndeleteTopic, t.name, req)
		if isRefusal(err) && (t.unprotected || time.Since(t.deletedAt) >= keep) {
			s.note("refused: " + err.Error())
			s.model.topics = slices.DeleteFunc(s.model.topics, func(other *topic) bool { return other == t })
			return nil
		} else if err != nil {
			return fmt.Errorf("undelete %s: %w", t.name, err)
		}
		if plan.Point == nil {
			s.world.counts["a hidden topic is undeleted"]++
		} else {
			s.world.counts["a topic is undeleted from its point"]++
		}
		if err := s.node.awaitRestore(plan); err != nil {
			return err
		}
		t.name, t.deletedAt, t.unprotected = req.As, time.Time{}, false
		t.id, err = s.idOf(t.name)
		return err
	})
}

// purgeTopic may be refused, for example while the store and the cluster disagree.
func (s *site) purgeTopic() error {
	t := pick(s.world.rng, s.model.deleted())
	if t == nil {
		return errSkipped
	}
	if !s.chance(3) { // a node that has started recently refuses a purge without this
		if err := s.claim(); err != nil {
			return err
		}
	}
	return s.act("backup purge "+t.name, func() error {
		_, err := call(s.node, adminapi.PurgeTopic, t.name, adminapi.TopicRequest{})
		if isRefusal(err) {
			s.note("refused: " + err.Error())
			return nil
		} else if err != nil {
			return err
		}
		s.world.counts["a topic is purged"]++
		for _, id := range s.formerTopics(t.name) {
			s.notePurge(id)
		}
		return nil
	})
}

// formerTopics returns the ids of all topics that had a name and are not live, also those of other histories.
func (s *site) formerTopics(name string) (ids []vtop.TopicID) {
	all := s.model.deleted()
	for _, p := range s.store.kept() {
		all = append(all, p.topics...)
	}
	for _, t := range all {
		if now := s.model.withID(t.id); t.name == name && (now == nil || !now.isLive()) && !slices.Contains(ids, t.id) {
			ids = append(ids, t.id)
		}
	}
	return ids
}

// notePurge gives up a topic in all points so far. A snapshot that needs its tiered records becomes useless.
func (s *site) notePurge(id vtop.TopicID) {
	for _, p := range s.store.points {
		p.purged[id] = true
	}
	if t := s.model.withID(id); t != nil {
		t.unprotected = true
		s.noteAborts(t)
	}
	if s.snapshot == nil {
		return
	}
	if s.snapshot.tiered[id] {
		s.snapshot = nil
	} else if t := s.snapshot.model.withID(id); t != nil && !t.isLive() {
		t.unprotected = true
	}
}
