package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/vtop-log/vtop"
)

// rangeTables is the part of a State for ranges.
type rangeTables struct {
	ranges tree[keyedRange]
	held   tree[nodeReplica]
	// topicRouting is not saved, so it may differ between nodes. No command may read it.
	topicRouting tree[topicRouting]
}

const recordRange = 4

var rangeDomain = domain{
	create: func(s *State) {
		s.rangeTables = rangeTables{
			ranges:       newTree(func(a, b keyedRange) bool { return a.id.Compare(b.id) < 0 }),
			held:         newTree(func(a, b nodeReplica) bool { return a.compare(b) < 0 }),
			topicRouting: newTree(func(a, b topicRouting) bool { return compareUUID(a.topic, b.topic) < 0 }),
		}
	},
	fork: func(from, to *State) {
		to.rangeTables = rangeTables{from.ranges.Copy(), from.held.Copy(), from.topicRouting.Copy()}
	},
	check:   (*State).checkRanges,
	records: []recordKind{newRecordKind(recordRange, (*State).Ranges, (*State).loadRange)},
}

// topicRouting is an entry for State.TopicRoutingIndex.
type topicRouting struct {
	topic vtop.TopicID
	index uint64
}

// keyedRange keeps the id in the tree, so that a search does not load every range that it passes.
type keyedRange struct {
	id vtop.Range
	r  *Range
}

// nodeReplica is an entry of the index from nodes to their replicas.
type nodeReplica struct {
	node vtop.NodeName
	r    vtop.Range
	id   vtop.ReplicaID
}

func (a nodeReplica) compare(b nodeReplica) int {
	return cmp.Or(cmp.Compare(a.node, b.node), a.r.Compare(b.r), cmp.Compare(a.id, b.id))
}

// TopicRoutingIndex rises when the lease, last epoch, replicas or target of one of the topic's ranges changes; for
// OffsetsTopic, when a coordinator's lease does. Floors, sealed segments and offset commits leave it unchanged.
func (s *State) TopicRoutingIndex(id vtop.TopicID) uint64 {
	entry, _ := s.topicRouting.Get(topicRouting{topic: id})
	return entry.index
}

// Range finds a range.
func (s *State) Range(id vtop.Range) (*Range, bool) {
	e, ok := s.ranges.Get(keyedRange{id: id})
	return e.r, ok
}

// Ranges iterates over all ranges by topic id and index.
func (s *State) Ranges() iter.Seq[*Range] {
	return func(yield func(*Range) bool) { s.ranges.Scan(func(e keyedRange) bool { return yield(e.r) }) }
}

// RangeCount is the number of ranges of all topics.
func (s *State) RangeCount() int { return s.ranges.Len() }

// RangesOfTopic iterates over the ranges of a topic by index.
func (s *State) RangesOfTopic(id vtop.TopicID) iter.Seq[*Range] {
	return func(yield func(*Range) bool) {
		first := keyedRange{id: vtop.Range{Topic: id}}
		s.ranges.Ascend(first, func(e keyedRange) bool { return e.id.Topic == id && yield(e.r) })
	}
}

// RangesOf iterates over the ranges of which the node has a replica, including lost replicas, by topic id and index.
// Each range appears once. It uses an index, so its cost does not depend on the size of the state.
func (s *State) RangesOf(node vtop.NodeName) iter.Seq[*Range] {
	return func(yield func(*Range) bool) {
		var last *Range
		s.held.Ascend(nodeReplica{node: node}, func(h nodeReplica) bool {
			if h.node != node {
				return false
			}
			if last != nil && last.ID == h.r {
				return true // a lost replica and the learner that replaces it
			}
			r, ok := s.Range(h.r)
			if !ok {
				return true
			}
			last = r
			return yield(r)
		})
	}
}

// LeasesOf iterates over the ranges whose lease the node holds, in any incarnation.
func (s *State) LeasesOf(node vtop.NodeName) iter.Seq[*Range] {
	return func(yield func(*Range) bool) {
		for r := range s.RangesOf(node) {
			if r.Lease.Holder == node && !yield(r) {
				return
			}
		}
	}
}

// RangeName returns the name that people see: topic name and index, or the topic id if the topic is unknown.
func (s *State) RangeName(id vtop.Range) string {
	if id.Topic == OffsetsTopic.ID {
		return OffsetsTopic.Name + "/" + strconv.Itoa(int(id.Index))
	}
	if t, ok := s.Topic(id.Topic); ok {
		return t.Name + "/" + strconv.Itoa(int(id.Index))
	}
	if t, ok := s.tombstones.Get(&Tombstone{Topic: id.Topic}); ok {
		return t.Name + "/" + strconv.Itoa(int(id.Index)) + " (deleted)"
	}
	return id.String()
}

// setRange stores a range, and returns the one that it replaces.
func (t *rangeTables) setRange(r *Range) (old *Range, had bool) {
	e, had := t.ranges.Set(keyedRange{r.ID, r})
	return e.r, had
}

// putRange stores a range. It updates the index from nodes to replicas and the repair jobs of the range.
func (d *draft) putRange(r *Range) {
	old, had := d.s.setRange(r)
	d.ranges[r.ID] = struct{}{}
	if !had || !sameRouting(old, r) {
		d.s.topicRouting.Set(topicRouting{r.ID.Topic, d.index})
	}
	if had {
		if sameReplicas(old, r) {
			return
		}
		for _, rep := range old.Replicas {
			if _, still := r.Replica(rep.ID); !still {
				d.s.held.Delete(nodeReplica{rep.Node, r.ID, rep.ID})
			}
		}
	}
	for _, rep := range r.Replicas {
		d.s.held.Set(nodeReplica{rep.Node, r.ID, rep.ID})
	}
	if had {
		d.repairsFollow(r)
	}
}

// sameReplicas reports whether both have the same slice of replicas. A changed list is always a new slice.
func sameReplicas(a, b *Range) bool {
	return len(a.Replicas) == len(b.Replicas) && &a.Replicas[0] == &b.Replicas[0]
}

func sameRouting(a, b *Range) bool {
	return a.Lease == b.Lease && a.LastEpoch == b.LastEpoch && sameReplicas(a, b) &&
		slices.Equal(a.Target, b.Target) && slices.Equal(a.Lagging, b.Lagging)
}

func (d *draft) deleteRange(r *Range) {
	d.s.ranges.Delete(keyedRange{id: r.ID})
	d.s.topicRouting.Delete(topicRouting{topic: r.ID.Topic})
	d.s.routingIndex = d.index
	d.ranges[r.ID] = struct{}{}
	for _, rep := range r.Replicas {
		d.s.held.Delete(nodeReplica{rep.Node, r.ID, rep.ID})
	}
	d.dropSegments(r.ID, math.MaxInt64)
	d.trimTier(r.clone(), math.MaxInt64)
	d.repairsOfDeleted(r.ID)
	d.dropMarkers(r.ID, math.MaxUint64)
}

func (t *rangeTables) loadRange(r *Range) error {
	if _, twice := t.setRange(r); twice {
		return fmt.Errorf("duplicate range %s", r.ID)
	}
	for _, rep := range r.Replicas {
		t.held.Set(nodeReplica{rep.Node, r.ID, rep.ID})
	}
	return nil
}
