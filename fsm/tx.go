package fsm

import (
	"maps"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
)

// tx is a State to which commands are being applied. It also records what has changed, so that readers need not
// compare whole states.
type tx struct {
	s     *State
	index uint64

	ranges  map[vtop.Range]struct{}
	topics  bool
	nodes   bool
	repairs bool // repair jobs or targets have changed
	others  bool // a command other than ReportFloors has run
	// slots and groups are nil until one changes.
	slots  map[Slot]struct{}
	groups map[string]struct{}
}

func begin(s *State) *tx { return &tx{s: s.fork(), ranges: make(map[vtop.Range]struct{})} }

// run applies one command. It cannot fail: a command that cannot be applied is refused.
func (t *tx) run(index uint64, cmd Command) Outcome {
	t.index, t.s.index = index, index
	if _, floors := cmd.(*ReportFloors); !floors {
		t.others = true
	}
	if r := t.s.admits(cmd); r != nil {
		return Outcome{Index: index, Refusal: r}
	}
	out := cmd.apply(t)
	out.Index = index
	return out
}

// Apply returns the state after the commands, applied one by one from index on, and their outcomes. It does not change
// s. It panics with a *Fault if this build does not understand the result.
func (s *State) Apply(index uint64, cmds ...Command) (*State, []Outcome) {
	t := begin(s)
	outs := make([]Outcome, len(cmds))
	for i, cmd := range cmds {
		outs[i] = t.run(index+uint64(i), cmd)
	}
	return t.s, outs
}

// change returns what the transaction has changed.
func (t *tx) change() Change {
	ranges := make([]vtop.Range, 0, len(t.ranges))
	for r := range t.ranges {
		ranges = append(ranges, r)
	}
	slices.SortFunc(ranges, vtop.Range.Compare)
	return Change{Index: t.s.index, Ranges: ranges, Topics: t.topics, Nodes: t.nodes, Repairs: t.repairs,
		Coordinators: slices.Sorted(maps.Keys(t.slots)), Groups: slices.Sorted(maps.Keys(t.groups)), FloorsOnly: !t.others}
}

func (t *tx) putTopic(topic *Topic) {
	t.s.topics.Set(topic)
	t.topics = true
}

func (t *tx) putNode(n *Node) {
	t.s.nodes.Set(n)
	t.nodes, t.s.routingIndex = true, t.index
}

// putRange stores a range. It updates the index from nodes to replicas and the repair jobs of the range.
func (t *tx) putRange(r *Range) {
	old, had := t.s.setRange(r)
	t.ranges[r.ID] = struct{}{}
	if !had || !sameRouting(old, r) {
		t.s.topicRouting.Set(topicRouting{r.ID.Topic, t.index})
	}
	if had {
		if sameReplicas(old, r) {
			return
		}
		for _, rep := range old.Replicas {
			if _, still := r.Replica(rep.ID); !still {
				t.s.held.Delete(nodeReplica{rep.Node, r.ID, rep.ID})
			}
		}
	}
	for _, rep := range r.Replicas {
		t.s.held.Set(nodeReplica{rep.Node, r.ID, rep.ID})
	}
	if had {
		t.repairsFollow(r)
	}
}

// sameReplicas reports whether both have the same slice of replicas. A changed list is always a new slice.
func sameReplicas(a, b *Range) bool {
	return len(a.Replicas) == len(b.Replicas) && &a.Replicas[0] == &b.Replicas[0]
}

func sameRouting(a, b *Range) bool {
	return a.Lease == b.Lease && a.LastEpoch == b.LastEpoch && sameReplicas(a, b) && slices.Equal(a.Target, b.Target)
}

func (t *tx) deleteRange(r *Range) {
	t.s.ranges.Delete(keyedRange{id: r.ID})
	t.s.topicRouting.Delete(topicRouting{topic: r.ID.Topic})
	t.s.routingIndex = t.index
	t.ranges[r.ID] = struct{}{}
	for _, rep := range r.Replicas {
		t.s.held.Delete(nodeReplica{rep.Node, r.ID, rep.ID})
	}
	t.dropSegments(r.ID, math.MaxInt64)
	t.repairsOfDeleted(r.ID)
}

// dropSegments removes the catalogue entries of a range that end at or below start.
func (t *tx) dropSegments(id vtop.Range, start vtop.Offset) {
	for _, seg := range t.s.SegmentsIn(id, 0, start) {
		if seg.End <= start {
			t.s.segments.Delete(seg)
		}
	}
}
