package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
)

// manyLeases creates a topic whose leases all go to n2, and returns its ranges.
func (w *world) manyLeases(n int) []*fsm.Range {
	id := vtop.UUID{8}
	w.must(&fsm.CreateTopic{ID: id, Name: "many", Ranges: slices.Repeat([][]vtop.NodeName{{"n2", "n1", "n3"}}, n), At: 1})
	w.pass(100 * time.Millisecond)
	return slices.Collect(w.machine.State().RangesOfTopic(id))
}

func TestDeadline_FollowsTheProgressOfTheHolder(t *testing.T) {
	const leases = 1200
	for _, tc := range []struct {
		name                 string
		perSecond, stopAfter int
		seconds, wantMoved   int
	}{
		{"a holder that makes progress keeps all leases", 60, leases, 30, 0},
		{"a holder that stops loses the rest after one deadline", 600, 600, 8, 600},
		{"a single stuck range moves", 120, leases - 1, 16, 1},
		{"occasional starts do not keep the other leases", 1, 8, 10, leases - 8},
		{"many leases take longer to the first start", 0, 0, 8, 0},
		{"a holder that never starts loses all leases", 0, 0, 10, leases},
	} {
		t.Run(tc.name, func(t *testing.T) {
			run(t, func(w *world) {
				ranges := w.manyLeases(leases)
				for second := range tc.seconds {
					for _, r := range ranges[min(second*tc.perSecond, tc.stopAfter):min((second+1)*tc.perSecond, tc.stopAfter)] {
						w.apply(&fsm.StartEpochs{At: 1, Items: []fsm.EpochStart{{Range: r.ID, Epoch: r.Lease.Epoch}}})
					}
					w.pass(time.Second)
				}
				moved := slices.DeleteFunc(ranges, func(r *fsm.Range) bool {
					now, _ := w.machine.State().Range(r.ID)
					return now.Lease == r.Lease
				})
				if len(moved) != tc.wantMoved {
					w.t.Fatalf("%d leases were granted again, want %d", len(moved), tc.wantMoved)
				}
			})
		})
	}
}

// A node refuses a request for more than 4,096 log ends. The new holders would then be chosen without them.
func TestController_LargeFailoverUsesTheLogEnds(t *testing.T) {
	run(t, func(w *world) {
		start := &fsm.StartEpochs{At: 1}
		for _, r := range w.manyLeases(maxAsks + 1) {
			start.Items = append(start.Items, fsm.EpochStart{Range: r.ID, Epoch: r.Lease.Epoch})
			w.set(func() { w.ends["n3"] = append(w.ends["n3"], LogEnd{Range: r.ID, End: 1, LastEpoch: 1}) })
		}
		w.must(start)
		w.hush("n2")
		w.pass(4 * time.Second)
		for _, item := range start.Items {
			if r, _ := w.machine.State().Range(item.Range); r.Lease.Holder != "n3" {
				w.t.Fatalf("lease is %+v, want n3, which has the longest log", r.Lease)
			}
		}
	})
}

// After a restart of all nodes, the first node must not get every lease.
func TestController_LargeGrantUsesANodeThatStartsMeanwhile(t *testing.T) {
	run(t, func(w *world) {
		w.hush("n2")
		w.pass(4 * time.Second)
		w.machine.Observe(func(fsm.Change) {
			if r, ok := w.machine.State().Range(vtop.Range{Topic: vtop.UUID{8}}); ok && r.Lease.Holder != "" {
				w.tracker.Beat("n2", 1, liveness.Health{Incarnation: 1})
			}
		})
		ranges := w.manyLeases(grantChunk + 1)
		if first, last := ranges[0].Lease.Holder, ranges[grantChunk].Lease.Holder; first != "n1" || last != "n2" {
			t.Errorf("the first lease went to %s and the last to %s, want n1 and n2", first, last)
		}
	})
}

func TestController_ForgetsStuckRangesBeforeItGrantsThem(t *testing.T) {
	run(t, func(w *world) {
		w.hush("n3")
		w.pass(4 * time.Second)
		w.must(&fsm.CreateTopic{ID: vtop.UUID{8}, Name: "alone", Ranges: [][]vtop.NodeName{{"n3"}}, At: 1})
		w.pass(time.Second)
		if stuck := w.control.Stuck(); len(stuck) != 1 {
			t.Fatalf("stuck ranges: %v, want alone/0", stuck)
		}
		w.machine.Observe(func(ch fsm.Change) {
			if stuck := w.control.Stuck(); len(ch.Ranges) > 0 && len(stuck) > 0 {
				t.Errorf("still stuck during the grant: %v", stuck)
			}
		})
		w.set(func() { w.silent["n3"] = false })
		w.pass(time.Second)
	})
}
