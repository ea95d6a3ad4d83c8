package opsim

import (
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// model is what the clients and the operator of one cluster know. A copy of the disk takes a copy of it along.
type model struct {
	// topics has the live and the deleted topics, the most recently created or restored one last.
	topics    []*topic
	producers []*producer
	// points are those of this history.
	points []archive.PointKey
}

// topic has one range.
type topic struct {
	// number identifies the topic. Unlike the id, it stays the same in an undelete.
	number int
	id     vtop.TopicID
	name   string
	tiered bool

	// lineage is shared by the topics that clients take for the same one. lostAt is above all offsets that it had when
	// this topic last lost records.
	lineage *lineage
	lostAt  vtop.Offset

	records []record
	offsets map[string]vtop.Offset

	// deletedAt is zero for a live topic. unprotected is set if the operator has given up the backups of a deleted one.
	deletedAt   time.Time
	unprotected bool
}

// record is an acknowledged record. Its value is unique in a run.
type record struct {
	offset vtop.Offset
	value  string
	// openIn is the transactional id whose open transaction has the record.
	openIn  string
	aborted bool
}

// producer is a transactional producer. Its id is also the name of its group.
type producer struct {
	id string
	// as is zero if the producer must be initialized before its next transaction.
	as        fsm.Producer
	sequences map[vtop.TopicID]int32
	// written has the numbers of the topics in the open transaction, and consumed its offsets by those numbers.
	written  map[int]bool
	consumed map[int]vtop.Offset
}

func newModel(transactionalIDs ...string) *model {
	m := &model{}
	for _, id := range transactionalIDs {
		m.producers = append(m.producers, &producer{id: id, sequences: map[vtop.TopicID]int32{}, written: map[int]bool{},
			consumed: map[int]vtop.Offset{}})
	}
	return m
}

func (m *model) clone() *model {
	c := &model{points: slices.Clone(m.points)}
	for _, t := range m.topics {
		c.topics = append(c.topics, t.clone())
	}
	for _, p := range m.producers {
		c.producers = append(c.producers,
			&producer{p.id, p.as, maps.Clone(p.sequences), maps.Clone(p.written), maps.Clone(p.consumed)})
	}
	return c
}

func (m *model) topicsWith(match func(*topic) bool) []*topic {
	return slices.DeleteFunc(slices.Clone(m.topics), func(t *topic) bool { return !match(t) })
}

func (m *model) live() []*topic { return m.topicsWith((*topic).isLive) }

func (m *model) deleted() []*topic { return m.topicsWith(func(t *topic) bool { return !t.isLive() }) }

// withID returns nil if no topic has the id.
func (m *model) withID(id vtop.TopicID) *topic {
	if i := slices.IndexFunc(m.topics, func(t *topic) bool { return t.id == id }); i >= 0 {
		return m.topics[i]
	}
	return nil
}

func (m *model) isTaken(name string) bool {
	return slices.ContainsFunc(m.live(), func(t *topic) bool { return t.name == name })
}

// open returns the producers that have an open transaction.
func (m *model) open() []*producer {
	return slices.DeleteFunc(slices.Clone(m.producers), func(p *producer) bool { return !p.isOpen() })
}

// end ends a producer's transaction in all topics, also in deleted ones.
func (m *model) end(p *producer, commit bool) {
	for _, t := range m.topics {
		for i := range t.records {
			if r := &t.records[i]; r.openIn == p.id {
				r.openIn, r.aborted = "", !commit
			}
		}
		if offset, ok := p.consumed[t.number]; ok && commit {
			t.offsets[p.id] = offset
		}
	}
	clear(p.written)
	clear(p.consumed)
}

// fence aborts a producer's transaction, and makes it start again.
func (m *model) fence(p *producer) {
	m.end(p, false)
	p.as = fsm.Producer{}
}

func (p *producer) isOpen() bool { return len(p.written)+len(p.consumed) > 0 }

// uses reports whether the open transaction has records or offsets of a topic.
func (p *producer) uses(t *topic) bool {
	_, consumed := p.consumed[t.number]
	return consumed || p.written[t.number]
}

func (t *topic) isLive() bool { return t.deletedAt.IsZero() }

func (t *topic) rangeID() vtop.Range { return vtop.Range{Topic: t.id} }

// end returns the offset after the last record.
func (t *topic) end() vtop.Offset {
	if len(t.records) == 0 {
		return 0
	}
	return t.records[len(t.records)-1].offset + 1
}

func (t *topic) clone() *topic {
	c := *t
	c.records, c.offsets = slices.Clone(t.records), maps.Clone(t.offsets)
	return &c
}

// restored returns the topic as a restore brings it back: its open transactions are aborted.
func (t *topic) restored() *topic {
	c := t.clone()
	for i := range c.records {
		if r := &c.records[i]; r.openIn != "" {
			r.openIn, r.aborted = "", true
		}
	}
	return c
}

// lose removes the records from an offset on. markers has the offset of each transactional record's marker. A record
// that loses its marker counts as aborted.
func (t *topic) lose(from vtop.Offset, markers map[vtop.Offset]vtop.Offset) {
	t.records = slices.DeleteFunc(t.records, func(r record) bool { return r.offset >= from })
	for i := range t.records {
		if marker, ok := markers[t.records[i].offset]; ok && marker >= from {
			t.records[i].aborted = true
		}
	}
}

// view returns what consumers must get.
func (t *topic) view() view {
	v, stable := view{offsets: t.offsets}, true
	for _, r := range t.records {
		v.uncommitted = append(v.uncommitted, delivery{r.offset, r.value})
		if stable = stable && r.openIn == ""; stable && !r.aborted {
			v.committed = append(v.committed, delivery{r.offset, r.value})
		}
	}
	return v
}
