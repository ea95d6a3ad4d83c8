package fsm

import (
	"fmt"
	"iter"

	"github.com/vtop-log/vtop"
)

// Topic is one topic. If it is deleted and created again, the new topic has another id.
type Topic struct {
	ID   vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Name string       `cbor:"2,keyasint,omitempty"`
	// Config has the values that were set on the topic. Settings returns those in effect.
	Config map[string]string `cbor:"3,keyasint,omitempty"`
	// ConfigVersion rises with each change of Config, from 1.
	ConfigVersion uint64 `cbor:"4,keyasint,omitempty"`
	// Ranges is the number of ranges, 1 or more.
	Ranges int32 `cbor:"5,keyasint,omitempty"`
	// CreatedAt is for display only: Unix milliseconds by the proposer's clock.
	CreatedAt int64 `cbor:"6,keyasint,omitempty"`
	// Deletion is set for a hidden topic (deleted_topics.go).
	Deletion *Deletion `cbor:"7,keyasint,omitempty" since:"undelete"`
	// Source is set for an imported topic (imports.go).
	Source *TopicSource `cbor:"8,keyasint,omitempty" since:"imports"`
	// ImportIndex is the Raft index at which such a topic has joined its import, or 0 if that was below level 12.
	ImportIndex uint64 `cbor:"9,keyasint,omitempty" since:"import-moves"`

	// withDefaults is Config on top of the cluster defaults; nil if there are none.
	withDefaults map[string]string `cbor:"-"`
}

// Tombstone remains of a deleted topic. It proves that the topic's directories may be deleted.
type Tombstone struct {
	Topic vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Name  string       `cbor:"2,keyasint,omitempty"`
	// Index is the Raft index of the deletion. DeletedAt is for display only: Unix milliseconds.
	Index     uint64 `cbor:"3,keyasint,omitempty"`
	DeletedAt int64  `cbor:"4,keyasint,omitempty"`
	// HiddenAt is the Raft index at which the topic was hidden before, or 0.
	HiddenAt uint64 `cbor:"5,keyasint,omitempty" since:"undelete"`
	// Point is the id of the point that has all records of the hidden topic. NoPoint says that it was removed without one.
	// Below level 10, neither is set.
	Point   uint64 `cbor:"6,keyasint,omitempty" since:"final-point-id"`
	NoPoint bool   `cbor:"7,keyasint,omitempty" since:"final-point-id"`
}

// topicTables is the part of a State for topics.
type topicTables struct {
	topics     tree[keyedTopic]
	names      treeMap[string, vtop.TopicID]
	tombstones tree[*Tombstone]
	// tombstonesByIndex orders the tombstones by index, so that the oldest can be removed first.
	tombstonesByIndex treeMap[uint64, vtop.TopicID]
}

// keyedTopic keeps the id in the tree, so that a search allocates nothing.
type keyedTopic struct {
	id vtop.TopicID
	t  *Topic
}

// allTopics iterates over the topics by id, with the hidden ones.
func (t *topicTables) allTopics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) { t.topics.Scan(func(e keyedTopic) bool { return yield(e.t) }) }
}

const recordTopic, recordTombstone = 3, 6

var topicDomain = domain{
	create: func(s *State) {
		s.topicTables = topicTables{
			topics:            newTree(func(a, b keyedTopic) bool { return compareUUID(a.id, b.id) < 0 }),
			names:             newTreeMap[string, vtop.TopicID](),
			tombstones:        newTree(func(a, b *Tombstone) bool { return compareUUID(a.Topic, b.Topic) < 0 }),
			tombstonesByIndex: newTreeMap[uint64, vtop.TopicID](),
		}
	},
	fork: func(from, to *State) {
		to.topicTables = topicTables{
			from.topics.Copy(), from.names.Copy(), from.tombstones.Copy(), from.tombstonesByIndex.Copy(),
		}
	},
	check: (*State).checkTopics,
	records: []recordKind{
		newRecordKind(recordTopic, (*State).allTopics, (*State).loadTopic),
		newRecordKind(recordTombstone, (*State).Tombstones, (*State).loadTombstone),
	},
}

// Topic finds a topic by its id, also a hidden one.
func (s *State) Topic(id vtop.TopicID) (*Topic, bool) {
	e, ok := s.topics.Get(keyedTopic{id: id})
	return e.t, ok
}

// TopicByName finds a topic by its name.
func (s *State) TopicByName(name string) (*Topic, bool) {
	id, ok := s.names.Get(name)
	if !ok {
		return nil, false
	}
	return s.Topic(id)
}

// Topics iterates over the topics by name, without the hidden ones.
func (s *State) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) { s.StoredTopics()(func(t *Topic) bool { return t.Hidden() || yield(t) }) }
}

// StoredTopics is Topics with the hidden ones.
func (s *State) StoredTopics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		s.names.Scan(func(_ string, id vtop.TopicID) bool {
			t, ok := s.Topic(id)
			return !ok || yield(t)
		})
	}
}

// TopicCount is the number of topics, including the hidden ones.
func (s *State) TopicCount() int { return s.topics.Len() }

// Deleted reports whether the topic with that id was deleted. Only then may its directories be deleted. If a topic
// neither exists nor was deleted, it is unknown, and nodes set its data aside.
func (s *State) Deleted(id vtop.TopicID) bool {
	_, ok := s.tombstones.Get(&Tombstone{Topic: id})
	return ok
}

// Tombstones iterates over the deleted topics by id.
func (s *State) Tombstones() iter.Seq[*Tombstone] { return all(s.tombstones) }

func (d *draft) putTopic(topic *Topic) {
	d.s.inherit(topic)
	d.s.topics.Set(keyedTopic{topic.ID, topic})
	d.topics = true
}

// reconfigure stores a topic whose settings have changed. Its ranges count as changed, so that their replicas act.
func (d *draft) reconfigure(topic *Topic) {
	d.putTopic(topic)
	for r := range d.s.RangesOfTopic(topic.ID) {
		d.ranges[r.ID] = struct{}{}
	}
}

func (s *State) loadTopic(t *Topic) error {
	s.inherit(t)
	if t.Hidden() {
		s.hidden.Set(t.Deletion.Index, t.ID)
	}
	_, twice := s.topics.Set(keyedTopic{t.ID, t})
	if _, named := s.names.Set(t.Name, t.ID); twice || named {
		return fmt.Errorf("duplicate topic %q (%s)", t.Name, t.ID)
	}
	return nil
}

func (t *topicTables) loadTombstone(stone *Tombstone) error {
	_, twice := t.tombstones.Set(stone)
	if _, same := t.tombstonesByIndex.Set(stone.Index, stone.Topic); twice || same {
		return fmt.Errorf("duplicate tombstone %s (index %d)", stone.Topic, stone.Index)
	}
	return nil
}

func (s *State) checkTopics() error {
	total := 0
	for t := range s.allTopics() {
		if id, ok := s.names.Get(t.Name); !ok || id != t.ID {
			return fmt.Errorf("topic %q (%s): the index by name has %s", t.Name, t.ID, id)
		}
		if s.Deleted(t.ID) {
			return fmt.Errorf("topic %q (%s) exists, but has a tombstone", t.Name, t.ID)
		}
		n := int32(0)
		for r := range s.RangesOfTopic(t.ID) {
			if r.ID.Index != n {
				return fmt.Errorf("topic %q: found range %d, expected range %d", t.Name, r.ID.Index, n)
			}
			n++
		}
		if n != t.Ranges || n == 0 || t.ConfigVersion == 0 {
			return fmt.Errorf("topic %q: %d ranges found, %d recorded, configuration version %d", t.Name, n, t.Ranges,
				t.ConfigVersion)
		}
		total += int(n)
	}
	if total != s.ranges.Len() || s.names.Len() != s.topics.Len() {
		return fmt.Errorf("%d ranges exist, topics have %d; %d names exist for %d topics", s.ranges.Len(), total,
			s.names.Len(), s.topics.Len())
	}
	if s.tombstones.Len() != s.tombstonesByIndex.Len() || s.tombstones.Len() > MaxTombstones {
		return fmt.Errorf("%d tombstones exist, %d in the index by age", s.tombstones.Len(), s.tombstonesByIndex.Len())
	}
	return nil
}
