package fsm

import (
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
)

// draft is a State to which commands are being applied. It also records what has changed, so that readers need not
// compare whole states.
type draft struct {
	s     *State
	index uint64

	ranges  map[vtop.Range]struct{}
	topics  bool
	nodes   bool
	repairs bool // repair jobs or targets have changed
	backups bool
	restore bool
	others  bool // a command other than ReportFloors and UpdateShares has run
	// These are nil until one changes. markers has the ranges that got a due marker.
	slots        map[Slot]struct{}
	groups       map[string]struct{}
	transactions map[string]struct{}
	markers      map[vtop.Range]struct{}
}

// withKey adds a key to a set, which may be nil.
func withKey[K comparable](set map[K]struct{}, key K) map[K]struct{} {
	if set == nil {
		set = make(map[K]struct{})
	}
	set[key] = struct{}{}
	return set
}

func newDraft(s *State) *draft { return &draft{s: s.fork(), ranges: make(map[vtop.Range]struct{})} }

// run applies one command. It cannot fail: a command that cannot be applied is refused.
func (d *draft) run(index uint64, cmd Command) Outcome {
	d.index, d.s.index = index, index
	switch cmd.(type) {
	case *ReportFloors, *UpdateShares:
	default:
		d.others = true
	}
	if r := d.s.admits(cmd); r != nil {
		return Outcome{Index: index, Refusal: r}
	}
	out := cmd.apply(d)
	out.Index = index
	return out
}

// Apply returns the state after the commands, applied one by one from index on, and their outcomes. It does not change
// s. It panics with a *Fault if this build does not understand the result.
func (s *State) Apply(index uint64, cmds ...Command) (*State, []Outcome) {
	d := newDraft(s)
	outs := make([]Outcome, len(cmds))
	for i, cmd := range cmds {
		outs[i] = d.run(index+uint64(i), cmd)
	}
	return d.s, outs
}

// change returns what the commands have changed.
func (d *draft) change() Change {
	ranges := make([]vtop.Range, 0, len(d.ranges))
	for r := range d.ranges {
		ranges = append(ranges, r)
	}
	slices.SortFunc(ranges, vtop.Range.Compare)
	return Change{Index: d.s.index, Ranges: ranges, Topics: d.topics, Nodes: d.nodes, Repairs: d.repairs,
		Coordinators: slices.Sorted(maps.Keys(d.slots)), Groups: slices.Sorted(maps.Keys(d.groups)), FloorsOnly: !d.others,
		Transactions: slices.Sorted(maps.Keys(d.transactions)), Backups: d.backups, Restore: d.restore,
		Markers: slices.SortedFunc(maps.Keys(d.markers), vtop.Range.Compare)}
}
