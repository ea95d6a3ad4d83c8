package controller

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/fsm"
)

// slowDown makes the syncs of the named nodes slow, and those of all others quick.
func (w *world) slowDown(names ...vtop.NodeName) {
	w.set(func() {
		w.syncs = map[vtop.NodeName]time.Duration{"n1": time.Millisecond, "n2": time.Millisecond, "n3": time.Millisecond}
		for _, n := range names {
			w.syncs[n] = time.Second
		}
	})
}

func (w *world) noteAnnouncement(_ context.Context, to vtop.NodeName, g handover.Grants) {
	w.set(func() {
		for _, l := range g.Ranges {
			w.announced = append(w.announced, string(to+":"+l.Holder))
		}
	})
}

func TestSlowDisk_LosesItsWorkAndGetsItBack(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		r := w.started(0)
		w.set(func() {
			for n := range w.alive {
				w.ends[n] = []LogEnd{{Range: r.ID}}
			}
		})
		w.slowDown("n2")
		w.pass(4 * time.Second)
		w.wantHolder("n2", 1)
		w.pass(2 * time.Second)
		w.wantHolder("n1", 2)
		w.wantHeld("n1:32 n3:32")
		w.started(0)
		w.set(func() {
			if len(w.paused) != 1 || len(w.announced) != 1 || w.announced[0] != "n2:n1" {
				w.t.Errorf("paused %v and announced %v, want a planned move of which n2 hears", w.paused, w.announced)
			}
		})
		var refusal *TransferError
		if _, err := w.control.Transfer(w.t.Context(), r.ID, "n2", 0); !errors.As(err, &refusal) {
			w.t.Errorf("a transfer to the slow node: %v, want a refusal", err)
		}
		w.slowDown()
		w.pass(80 * time.Second)
		w.wantHolder("n1", 2)
		w.wantHeld("n1:32 n3:32")
		for end := time.Now().Add(25 * time.Second); w.rangeOf().LastEpoch == 2 && time.Now().Before(end); {
			w.pass(time.Second)
		}
		w.wantHolder("n2", 3)
	})
}

func TestSlowDisk_OperatorMayReturnALeaseOnceItHasRecovered(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		r := w.started(0)
		w.slowDown("n2")
		w.pass(6 * time.Second)
		w.started(0)
		w.slowDown()
		w.pass(6 * time.Second)
		if _, err := w.control.Transfer(w.t.Context(), r.ID, "n2", 0); err != nil {
			w.t.Fatal(err)
		}
		w.started(0)
		w.pass(10 * time.Second)
		w.wantHolder("n2", 3)
		w.slowDown("n2")
		w.pass(6 * time.Second)
		w.wantHolder("n1", 4)
	})
}

func TestSlowDisk_KeepsALeaseThatNeedsItsVote(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		w.started(0)
		w.hush("n3")
		w.slowDown("n2")
		w.pass(30 * time.Second)
		w.wantHolder("n2", 1)
		w.wantHeld("n1:64")
	})
}

func TestSlowDisk_RaftLeaderLeavesItsOwnMovesToItsSuccessor(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		if _, err := w.control.Transfer(w.t.Context(), w.started(0).ID, "n1", 0); err != nil {
			w.t.Fatal(err)
		}
		w.started(0)
		held := w.held()
		w.slowDown("n1")
		w.pass(10 * time.Second)
		w.wantHolder("n1", 2)
		w.wantHeld(held)
	})
}

// The range would be paused for the time of a slow grant.
func TestSlowDisk_RaftLeaderPostponesBalancing(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		r := w.started(0)
		w.set(func() {
			w.ends["n1"], w.ends["n2"], w.ends["n3"] = []LogEnd{{Range: r.ID}}, []LogEnd{{Range: r.ID}}, nil
		})
		w.must(&fsm.GrantLeases{Items: []fsm.Grant{{Range: r.ID, Holder: "n1", Incarnation: 1, Expected: 1}}})
		w.started(0)
		w.slowDown("n1")
		w.pass(time.Minute)
		w.wantHolder("n1", 2)
		w.slowDown()
		w.pass(time.Second)
		w.wantHolder("n2", 3)
	})
}

func TestSlowDisk_IsTheLastChoiceInAFailover(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		r := w.started(0)
		w.set(func() { w.ends["n1"], w.ends["n3"] = []LogEnd{{Range: r.ID, End: 9}}, []LogEnd{{Range: r.ID, End: 5}} })
		w.slowDown("n1")
		w.pass(6 * time.Second)
		w.hush("n2")
		w.pass(4 * time.Second)
		w.wantHolder("n3", 2)
	})
}

func TestSlowDisk_PromotionThatNeedsItsVoteGetsMoreTime(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		w.started(0)
		w.slowDown("n3")
		w.pass(6 * time.Second)
		w.hush("n2")
		w.pass(4 * time.Second)
		w.wantHolder("n1", 2)
		w.pass(12 * time.Second)
		w.wantHolder("n1", 2)
		w.pass(10 * time.Second)
		w.wantHolder("n3", 3)
	})
}

// In a storm of commits, a slow disk falls far behind with the metadata. It can promise only after it has applied the
// grant, so a further grant would make the range wait for that long again.
func TestSlowDisk_PromotionWaitsUntilItHasTheGrant(t *testing.T) {
	run(t, func(w *world) {
		w.failOverWithSlowN3()
		w.pass(40 * time.Second)
		w.wantHolder("n1", 2)
		w.set(func() { w.applied["n3"] = w.machine.Applied() })
		w.pass(12 * time.Second)
		w.wantHolder("n1", 2)
		w.pass(14 * time.Second)
		w.wantHolder("n3", 3)
	})
}

func TestSlowDisk_PromotionDoesNotWaitForEver(t *testing.T) {
	run(t, func(w *world) {
		w.failOverWithSlowN3()
		w.pass(maxDeadline + 30*time.Second)
		w.wantHolder("n3", 3)
	})
}

// failOverWithSlowN3 silences the holder n2, so that its range needs n3, which applies no more metadata.
func (w *world) failOverWithSlowN3() {
	w.pass(time.Second)
	w.started(0)
	w.slowDown("n3")
	w.pass(6 * time.Second)
	w.set(func() { w.applied = map[vtop.NodeName]uint64{"n3": w.machine.Applied()} })
	w.hush("n2")
}
