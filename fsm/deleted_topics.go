package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
)

// A cluster with a store keeps a deleted topic until a point has all its records. Such a topic is hidden: it has
// another name, clients don't see it, and its ranges take no writes. In all other ways its ranges are ordinary ones.

// maxFinalPoints limits the points that are kept for the sake of deleted topics. Older ones are thinned like any other.
const maxFinalPoints = 500

// hiddenMark joins the former name of a hidden topic and the Raft index of its deletion. No client can choose that
// name.
const hiddenMark = "@deleted-"

// Deletion describes a hidden topic.
type Deletion struct {
	// Index is the Raft index of the deletion, and At its time in Unix milliseconds.
	Index uint64 `cbor:"1,keyasint,omitempty"`
	At    int64  `cbor:"2,keyasint,omitempty"`
}

// Hidden reports whether the topic is deleted, and waits for its last point.
func (t *Topic) Hidden() bool { return t.Deletion != nil }

// FormerName returns the name that a topic had before it was hidden, and whether it is hidden. Points have such names
// too.
func FormerName(name string) (former string, hidden bool) {
	former, _, hidden = strings.Cut(name, hiddenMark)
	return former, hidden
}

// hiddenTables is the part of a State for hidden topics.
type hiddenTables struct {
	// hidden orders them by the index of their deletion.
	hidden treeMap[uint64, vtop.TopicID]
	// hiddenOffsets has what groups have committed for them, by range and group.
	hiddenOffsets tree[*RestoredOffset]
}

const recordHiddenOffset = 23

var hiddenDomain = domain{
	create: func(s *State) {
		s.hiddenTables = hiddenTables{newTreeMap[uint64, vtop.TopicID](), newTree(func(a, b *RestoredOffset) bool {
			return cmp.Or(a.Range.Compare(b.Range), cmp.Compare(a.Group, b.Group)) < 0
		})}
	},
	fork:  func(from, to *State) { to.hiddenTables = hiddenTables{from.hidden.Copy(), from.hiddenOffsets.Copy()} },
	check: (*State).checkHidden,
	records: []recordKind{treeRecords(recordHiddenOffset,
		func(s *State) tree[*RestoredOffset] { return s.hiddenOffsets },
		func(o *RestoredOffset) string {
			return fmt.Sprintf("offset of group %q for hidden range %s", o.Group, o.Range)
		})},
}

// HiddenTopics iterates over the hidden topics, in the order of their deletion.
func (s *State) HiddenTopics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		s.hidden.Scan(func(_ uint64, id vtop.TopicID) bool {
			t, _ := s.Topic(id)
			return yield(t)
		})
	}
}

// DeletedTopics describes the topics that had a name, whether they are hidden or gone, the last deleted one first.
func (s *State) DeletedTopics(name string) (all []*Tombstone) {
	for t := range s.HiddenTopics() {
		former, _ := FormerName(t.Name)
		all = append(all, &Tombstone{Topic: t.ID, Name: former, HiddenAt: t.Deletion.Index, DeletedAt: t.Deletion.At})
	}
	all = slices.DeleteFunc(slices.AppendSeq(all, s.Tombstones()), func(t *Tombstone) bool { return t.Name != name })
	slices.SortFunc(all, func(a, b *Tombstone) int {
		return cmp.Compare(cmp.Or(b.HiddenAt, b.Index), cmp.Or(a.HiddenAt, a.Index))
	})
	return all
}

// HiddenOffsets returns the offsets that groups have committed for a hidden topic, by range and group.
func (s *State) HiddenOffsets(topic vtop.TopicID) (offsets []*RestoredOffset) {
	first := &RestoredOffset{GroupOffset: GroupOffset{Range: vtop.Range{Topic: topic}}}
	s.hiddenOffsets.Ascend(first, func(o *RestoredOffset) bool {
		if o.Range.Topic == topic {
			offsets = append(offsets, o)
		}
		return o.Range.Topic == topic
	})
	return offsets
}

func (s *State) checkHidden() error {
	count := 0
	for t := range s.allTopics() {
		if _, marked := FormerName(t.Name); marked != t.Hidden() {
			return fmt.Errorf("topic %q: hidden is %t", t.Name, t.Hidden())
		}
		if t.Hidden() {
			if id, _ := s.hidden.Get(t.Deletion.Index); id != t.ID {
				return fmt.Errorf("topic %q is not in the index of hidden topics", t.Name)
			}
			count++
		}
	}
	if count != s.hidden.Len() {
		return fmt.Errorf("%d topics are hidden, but the index has %d", count, s.hidden.Len())
	}
	for o := range all(s.hiddenOffsets) {
		if t, ok := s.Topic(o.Range.Topic); !ok || !t.Hidden() {
			return fmt.Errorf("group %q has a hidden offset for %s, which is not hidden", o.Group, o.Range)
		}
	}
	return nil
}
