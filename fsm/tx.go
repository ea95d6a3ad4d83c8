package fsm

import (
	"maps"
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
