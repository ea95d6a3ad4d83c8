package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

// randomTransactionCommand returns a request of a client of either generation, which may have been fenced.
func randomTransactionCommand(s *State, choose chooser) Command {
	w := Writer{ID: fmt.Sprintf("t%d", choose(3)), Implicit: choose(2) == 0}
	change := &TransactionChange{Action: TransactionInit, TimeoutMS: 1}
	if t, ok := s.Transaction(w.ID); ok {
		w.Producer = pick(choose, []Producer{t.Producer, t.Producer, t.Producer, t.Producer, t.Previous, t.Last.Producer})
		change.Action = pick(choose, []TransactionAction{TransactionInit, TransactionAdd, TransactionAdd, TransactionAdd,
			TransactionAdd, TransactionCommit, TransactionCommit, TransactionAbort, TransactionForceAbort, TransactionExpire})
		change.Number, change.Index = t.Number-uint64(choose(8)/7), t.Index-uint64(choose(2))
	}
	ranges := append(slices.Collect(s.rangesUpTo(4)), vtop.Range{Topic: uuid(99)})
	group := fmt.Sprintf("g%d", choose(2))
	change.Writer, change.Ranges, change.GroupSlots = w, []vtop.Range{pick(choose, ranges)}, 1<<GroupSlot(group)
	item := GroupItem{Transaction: change}
	if choose(20) == 0 {
		return &AbortTransaction{ID: w.ID, Producer: w.Producer, Number: change.Number}
	}
	switch choose(6) {
	case 0:
		return &AddRanges{Items: []RangeAddition{{ID: w.ID, Producer: w.Producer, Ranges: change.Ranges}}}
	case 1, 2:
		item = GroupItem{Group: group, Writer: &w,
			PutOffsets: []GroupOffset{{Range: change.Ranges[0], Offset: vtop.Offset(s.index), Metadata: "meta"[:choose(4)]}}}
		if _, ok := s.Group(group); !ok {
			item.Header = &GroupHeader{Kind: GroupClassic}
		}
	}
	c := s.Coordinator(item.Slot())
	if holder, ok := s.Node(c.Holder); !ok || holder.Incarnation != c.Incarnation {
		n := pick(choose, slices.Collect(s.Nodes()))
		return &GrantCoordinators{Items: []CoordinatorGrant{
			{Slot: c.Slot, Holder: n.Name, Incarnation: n.Incarnation, Expected: c.Epoch}}}
	}
	item.Epoch = c.Epoch
	return &UpdateGroups{Node: c.Holder, Incarnation: c.Incarnation, Sequence: c.Sequence + 1, Items: []GroupItem{item},
		At: int64(s.index)}
}

// stepTransactions checks the state's side of T1: a range stays in its open transaction until it gets a marker, and the
// marker stays until it is reported. It also checks that all ranges and offsets get the same outcome.
func stepTransactions(from, to *State, cmd Command) error {
	for old := range from.Transactions() {
		t, ok := to.Transaction(old.ID)
		if ok && (t.Number < old.Number || t.Producer.ID == old.Producer.ID && t.Producer.Epoch < old.Producer.Epoch) {
			return fmt.Errorf("%+v became %+v", old, t)
		}
		if old.Open == nil {
			continue
		}
		if !ok {
			return fmt.Errorf("T1: the open transaction of %q is gone", old.ID)
		}
		if err := stepOpen(from, to, old, t); err != nil {
			return err
		}
	}
	for m := range from.txns.allDueMarkers {
		report, _ := cmd.(*ReportFloors)
		was, _ := from.Range(m.Range)
		r, exists := to.Range(m.Range)
		if exists && r.Floor >= was.Floor && !slices.Contains(to.DueMarkersOf(m.Range, m.ProducerID), m) &&
			(report == nil || report.Items[0].Range != m.Range || report.Items[0].Marked < m.Index) {
			return fmt.Errorf("T1: marker %+v is no longer due", m)
		}
	}
	return nil
}

func stepOpen(from, to *State, old, t *Transaction) error {
	for _, r := range old.Open.Ranges {
		decided := slices.ContainsFunc(to.DueMarkersOf(r, old.Producer.ID), func(m DueMarker) bool {
			return m.Number == old.Number && m.Commit == t.Last.Commit && m.Epoch >= old.Producer.Epoch
		})
		if _, exists := to.Range(r); exists && decided == to.InTransaction(old.ID, old.Producer, r) {
			return fmt.Errorf("T1: range %s of %+v has a marker: %t; now %+v", r, old, decided, t)
		}
	}
	for o := range from.PendingOffsetsOf(old.ID) {
		before, _ := from.Offset(o.Group, o.Range)
		now, _ := to.Offset(o.Group, o.Range)
		if t.Last.Commit && (now == nil || now.Offset != o.Offset) || t.Open == nil && !t.Last.Commit && now != before {
			return fmt.Errorf("pending offset %+v became %+v after the ending %+v", o, now, t.Last)
		}
	}
	return nil
}

// Transactions among all other commands. Each is also applied twice, and the states survive a snapshot.
func TestTransactions_RandomWalks(t *testing.T) {
	repeats := &repeatCheck{t: t, accepted: map[Op]int{}, refused: map[Op]int{}, reported: map[Op]bool{}}
	seen := map[string]int{}
	for seed := range uint64(8) {
		rng, s := rand.New(rand.NewPCG(seed, 4)), txnWorld(t).s
		for i := range 600 {
			cmd := randomTransactionCommand(s, rng.IntN)
			if rng.IntN(2) == 0 {
				cmd = randomCommand(s, rng.IntN)
			}
			if report, ok := cmd.(*ReportFloors); ok {
				report.Items[0].Marked = s.index - rng.Uint64N(10)
			}
			next := repeats.apply(s, cmd)
			err := next.Check()
			if err == nil {
				err = stepTransactions(s, next, cmd)
			}
			if next.txns.unmarked < s.txns.unmarked {
				seen["markers removed by "+OpOf(cmd).String()]++
			}
			if next.txns.pending.Len() < s.txns.pending.Len() && next.OffsetCount() > s.OffsetCount() {
				seen["offsets committed"]++
			}
			if s = next; err == nil && i%50 == 0 {
				s, err = Load(bytes.NewReader(save(t, next)))
			}
			if err != nil {
				t.Fatalf("seed %d, step %d, after %+v: %v", seed, i, cmd, err)
			}
		}
	}
	events := []string{"markers removed by ReportFloors", "markers removed by DeleteTopic", "offsets committed"}
	for _, event := range events {
		if seen[event] == 0 {
			t.Errorf("the walks never reach this: %s", event)
		}
	}
}
