package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// held returns how many slots each process holds, as "node:slots". Earlier incarnations are shown as "node!".
func (w *world) held() string {
	count := map[string]int{}
	state := w.machine.State()
	for c := range state.Coordinators() {
		n, ok := state.Node(c.Holder)
		switch {
		case !ok:
			count["nobody"]++
		case c.HeldBy(n.Name, n.Incarnation):
			count[string(n.Name)]++
		default:
			count[string(n.Name)+"!"]++
		}
	}
	var out []string
	for _, name := range []string{"n1", "n1!", "n2", "n2!", "n3", "n3!", "n4", "nobody"} {
		if n := count[name]; n > 0 {
			out = append(out, fmt.Sprintf("%s:%d", name, n))
		}
	}
	return strings.Join(out, " ")
}

func (w *world) wantHeld(want string) {
	w.t.Helper()
	if got := w.held(); got != want {
		w.t.Fatalf("slots are held as %q, want %q", got, want)
	}
}

// busy creates a group in every slot, with the given members.
func (w *world) busy(members ...fsm.GroupMember) {
	w.t.Helper()
	seen := map[fsm.Slot]bool{}
	for i := 0; len(seen) < fsm.GroupSlots; i++ {
		id := fmt.Sprint("g", i)
		slot := fsm.GroupSlot(id)
		if seen[slot] {
			continue
		}
		seen[slot] = true
		c := w.machine.State().Coordinator(slot)
		w.must(&fsm.UpdateGroups{
			Node: c.Holder, Incarnation: c.Incarnation, Sequence: 1,
			Items: []fsm.GroupItem{{Group: id, Epoch: c.Epoch, Header: &fsm.GroupHeader{Kind: fsm.GroupClassic},
				PutMembers: members}},
		})
	}
}

func TestCoordinators_SpreadOverAllNodes(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.wantHeld("n1:22 n2:21 n3:21")
	})
}

func TestCoordinators_OfASilentNodeMoveToTheOthers(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.busy()
		before := w.machine.State()
		w.set(func() { w.silent["n2"] = true })
		w.pass(2 * time.Second)
		w.wantHeld("n1:22 n2:21 n3:21")
		w.pass(2 * time.Second)
		w.wantHeld("n1:32 n3:32")
		for c := range w.machine.State().Coordinators() {
			if old := before.Coordinator(c.Slot); old.Holder == "n2" != (c.Epoch == old.Epoch+1) {
				t.Errorf("slot %d went from epoch %d of %s to %d of %s", c.Slot, old.Epoch, old.Holder, c.Epoch, c.Holder)
			}
		}
	})
}

// A node whose network comes and goes must not take the coordinators of transactions with it each time.
func TestCoordinators_OfTransactionsDoNotReturnImmediately(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		for i := range 1000 {
			id := fmt.Sprint("t", i)
			c := w.machine.State().Coordinator(fsm.TransactionSlot(id))
			w.must(&fsm.UpdateGroups{Node: c.Holder, Incarnation: c.Incarnation, Sequence: uint64(i + 1), At: 1,
				Items: []fsm.GroupItem{{Epoch: c.Epoch, Transaction: &fsm.TransactionChange{Action: fsm.TransactionInit,
					Writer: fsm.Writer{ID: id}, TimeoutMS: 1000}}}})
		}
		w.set(func() { w.silent["n2"] = true })
		w.pass(4 * time.Second)
		w.set(func() { w.silent["n2"] = false })
		w.pass(20 * time.Second)
		w.wantHeld("n1:32 n3:32")
		w.pass(3 * time.Minute)
		if !strings.Contains(w.held(), "n2:21") {
			w.t.Errorf("slots are held as %q, want them balanced again", w.held())
		}
	})
}

func TestCoordinators_LeaveANodeThatStopsDrainsOrRestarts(t *testing.T) {
	for name, leave := range map[string]func(w *world){
		"stops": func(w *world) {
			w.set(func() { w.silent["n2"] = true })
			w.tracker.Beat("n2", 9, liveness.Health{Incarnation: 1, Leaving: true})
		},
		"is full": func(w *world) {
			w.set(func() { w.silent["n2"] = true })
			w.tracker.Beat("n2", 9, liveness.Health{Incarnation: 1, NoSpace: true})
		},
		"drains":   func(w *world) { w.must(&fsm.UpdateNode{Name: "n2", State: fsm.NodeDraining}) },
		"restarts": func(w *world) { w.set(func() { w.silent["n2"] = true }); w.register("n2", 2) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.pass(2 * time.Second)
				w.busy()
				leave(w)
				w.control.Wake()
				w.pass(300 * time.Millisecond)
				w.wantHeld("n1:32 n3:32")
			})
		})
	}
}

// After a restart, slots with groups return a few at a time, to a node that has been fit for a while. Slots
// without groups return immediately.
func TestCoordinators_ReturnGradually(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.busy()
		w.set(func() { w.silent["n2"] = true })
		w.pass(4 * time.Second)
		w.wantHeld("n1:32 n3:32")
		w.set(func() { w.silent["n2"] = false })
		w.pass(25 * time.Second)
		w.wantHeld("n1:32 n3:32")
		w.pass(20 * time.Second)
		if got := w.held(); got == "n1:32 n3:32" || got == "n1:22 n2:21 n3:21" {
			t.Fatalf("after some looks slots are held as %q", got)
		}
		w.pass(2 * time.Minute)
		w.wantHeld("n1:22 n2:21 n3:21")
	})
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.set(func() { w.silent["n2"] = true })
		w.pass(4 * time.Second)
		w.wantHeld("n1:32 n3:32")
		w.set(func() { w.silent["n2"] = false })
		w.pass(time.Second)
		w.wantHeld("n1:22 n2:21 n3:21")
	})
}

func TestCoordinators_GroupsWithMembersAreNotMovedForBalance(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.busy(fsm.GroupMember{ID: "m"})
		w.set(func() { w.silent["n2"] = true })
		w.pass(4 * time.Second)
		w.wantHeld("n1:32 n3:32")
		w.set(func() { w.silent["n2"] = false })
		w.pass(3 * time.Minute)
		w.wantHeld("n1:32 n3:32")

		// Case: a slot moves after its last member has left.
		c := w.machine.State().CoordinatorOf("g0")
		w.must(&fsm.UpdateGroups{Node: c.Holder, Incarnation: c.Incarnation, Sequence: 2,
			Items: []fsm.GroupItem{{Group: "g0", Epoch: c.Epoch, RemoveMembers: []string{"m"}}}})
		w.pass(time.Minute)
		if got := w.machine.State().CoordinatorOf("g0").Holder; got != "n2" {
			t.Errorf("the slot without members is on %s, want n2", got)
		}
	})
}

// The last running node keeps its slots, even if it should be drained. Released slots get a holder again.
func TestCoordinators_StayOnTheLastNode(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.set(func() { w.silent["n2"], w.silent["n3"] = true, true })
		w.pass(5 * time.Second)
		w.wantHeld("n1:64")
		w.must(&fsm.UpdateNode{Name: "n1", State: fsm.NodeDraining})
		w.pass(10 * time.Second)
		w.wantHeld("n1:64")
		w.must(&fsm.UpdateNode{Name: "n1", State: fsm.NodeActive})
		w.must(&fsm.ReleaseCoordinators{Node: "n1", Incarnation: 1})
		w.pass(time.Second)
		w.wantHeld("n1:64")
	})
}

func TestCoordinators_ADeposedLeaderGrantsNothing(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.set(func() { w.deposed = true })
		w.pass(time.Second)
		w.must(&fsm.ReleaseCoordinators{Node: "n2", Incarnation: 1})
		w.pass(10 * time.Second)
		w.wantHeld("n1:22 n3:21 nobody:21")
	})
}

// For any nodes and slots: each slot moves at most once per round, and only to a fit node. No slot stays lost if
// a node is fit. Slots without groups are balanced immediately, and only a few slots with groups move.
func TestSpread_Properties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &spread{}
		for i := range rapid.IntRange(1, 7).Draw(t, "nodes") {
			fit := rapid.IntRange(0, 3).Draw(t, "fit") > 0
			room := fit && rapid.IntRange(0, 3).Draw(t, "room") > 0
			s.sites = append(s.sites, &site{
				Node: placement.Node{Name: vtop.NodeName(fmt.Sprint("n", i)), Incarnation: 1, Fit: fit, HasRoom: room},
				home: room && rapid.Bool().Draw(t, "home"),
			})
		}
		for i := range fsm.GroupSlots {
			h := &slotHolder{lease: &fsm.Coordinator{Slot: fsm.Slot(i), Epoch: 1}, busy: rapid.Bool().Draw(t, "busy")}
			n := s.sites[rapid.IntRange(0, len(s.sites)-1).Draw(t, "holder")]
			h.lease.Holder, h.alive = n.Name, n.Fit
			if !n.Fit || rapid.IntRange(0, 5).Draw(t, "lost") == 0 {
				h.lost = "lost"
			} else {
				n.hold(h, 1)
			}
			s.slots = append(s.slots, h)
		}
		checkSpread(t, s)
	})
}

func checkSpread(t *rapid.T, s *spread) {
	slots := s.slots
	s.place()
	placed := len(s.grants)
	s.even()
	evened := len(s.grants)
	for _, h := range s.slots { // the remaining slots did not move
		for _, to := range s.sites {
			if from := siteOf(s, h.lease.Holder); h.lost == "" && !h.busy && to.HasRoom && from.slots-to.slots > 1 {
				t.Fatalf("%s holds %d slots, one of them without groups, %s holds %d", from.Name, from.slots, to.Name, to.slots)
			}
		}
	}
	s.evenBusy(slotMoves)
	if moved := len(s.grants) - evened; moved > slotMoves {
		t.Fatalf("%d slots with groups moved", moved)
	}
	sites := map[vtop.NodeName]*site{}
	anyFit, anyRoom := false, false
	for _, n := range s.sites {
		sites[n.Name] = n
		anyFit, anyRoom = anyFit || n.Fit, anyRoom || n.HasRoom
	}
	seen := map[fsm.Slot]bool{}
	for i, g := range s.grants {
		if to := sites[g.Holder]; seen[g.Slot] || !to.Fit || anyRoom && !to.HasRoom || g.Incarnation != 1 ||
			g.Expected != 1 || i >= evened && !to.home {
			t.Fatalf("grant %d: %+v", i, g)
		}
		seen[g.Slot] = true
	}
	for _, h := range slots {
		if h.lost != "" && seen[h.lease.Slot] != anyFit {
			t.Fatalf("slot %d is lost, granted: %t, a node is fit: %t", h.lease.Slot, seen[h.lease.Slot], anyFit)
		}
		if h.lost == "" && h.busy && moves(s.grants[placed:evened], h.lease.Slot) {
			t.Fatalf("slot %d has groups and moved immediately", h.lease.Slot)
		}
	}
	if anyFit == (s.unplaced > 0) {
		t.Fatalf("%d slots have no coordinator, a node is fit: %t", s.unplaced, anyFit)
	}
}

func siteOf(s *spread, name vtop.NodeName) *site {
	for _, n := range s.sites {
		if n.Name == name {
			return n
		}
	}
	return nil
}

func moves(grants []fsm.CoordinatorGrant, slot fsm.Slot) bool {
	for _, g := range grants {
		if g.Slot == slot {
			return true
		}
	}
	return false
}

// franz-go repeats a whole DeleteGroups if one slot has moved, and then reports the deleted groups as not found.
func TestCoordinators_StayWhileManyGroupsAreDeleted(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.busy()
		w.set(func() { w.silent["n2"] = true })
		w.pass(4 * time.Second)
		change := func(step int, item fsm.GroupItem) {
			for i := range 2 * manyDeleted {
				item.Group = fmt.Sprint("ended-", step, "-", i)
				c := w.machine.State().CoordinatorOf(item.Group)
				item.Epoch = c.Epoch
				w.must(&fsm.UpdateGroups{Node: c.Holder, Incarnation: c.Incarnation, Sequence: c.Sequence + 1,
					Items: []fsm.GroupItem{item}})
			}
		}
		const steps = 15
		for step := range steps {
			change(step, fsm.GroupItem{Header: &fsm.GroupHeader{Kind: fsm.GroupClassic}})
		}
		w.set(func() { w.silent["n2"] = false })
		for step := range steps {
			w.pass(4 * time.Second)
			change(step, fsm.GroupItem{Delete: true})
		}
		w.wantHeld("n1:32 n3:32")
		w.pass(3 * time.Minute)
		w.wantHeld("n1:22 n2:21 n3:21")
	})
}
