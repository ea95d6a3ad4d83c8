package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
)

// Each random history runs twice: once with the worklists, and once with every range checked in every round.
func TestWorklist_DecidesAsAFullScan(t *testing.T) {
	for seed := range uint64(15) {
		got, want := decisions(t, seed, false), decisions(t, seed, true)
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("seed %d, round %d: with worklists\n%s\nwith a full scan\n%s", seed, i, got[i], want[i])
			}
		}
	}
}

// decisions returns the leases, targets and problems after each round of a random history.
func decisions(t *testing.T, seed uint64, fullScan bool) (out []string) {
	runHealing(t, 10*time.Second, func(w *world) {
		c := w.control
		synctest.Wait()
		c.Close() // the test runs the rounds
		w.spare("n4", "n5")
		rng, full := rand.New(rand.NewPCG(seed, 0)), map[vtop.NodeName]bool{}
		for range 200 {
			w.randomEvent(rng, full)
			time.Sleep(time.Second)
			for n, inc := range w.alive {
				if !w.silent[n] {
					w.tracker.Beat(n, 1, liveness.Health{Incarnation: inc, NoSpace: full[n]})
				}
			}
			if fullScan {
				c.checkAll()
				c.even = evenShares{}
			}
			c.round(w.t.Context())
			c.retarget(w.t.Context())
			text := fmt.Sprintln(c.Stuck(), c.Healing(), len(w.jobs()))
			for r := range w.machine.State().Ranges() {
				text += fmt.Sprintln(r.Lease, r.GrantReason, r.Target, r.Replicas)
				if !r.Started && r.Lease.Holder != "" && rng.IntN(3) == 0 {
					w.apply(&fsm.StartEpochs{At: 1, Items: []fsm.EpochStart{{Range: r.ID, Epoch: r.Lease.Epoch}}})
				}
			}
			out = append(out, text)
		}
	})
	return out
}

// randomEvent changes a node, a range or a repair job, or nothing. The state machine may refuse the change.
func (w *world) randomEvent(rng *rand.Rand, full map[vtop.NodeName]bool) {
	nodes := []vtop.NodeName{"n1", "n2", "n3", "n4", "n5"}
	rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	ranges := slices.Collect(w.machine.State().Ranges())
	n, r, some, rarely := nodes[0], ranges[rng.IntN(len(ranges))], nodes[:2+rng.IntN(2)], rng.IntN(3) == 0
	switch rng.IntN(30) {
	case 0, 1:
		w.silent[n] = rarely
	case 2:
		full[n] = rarely
	case 3:
		w.register(n, w.alive[n]+1)
	case 4:
		state := fsm.NodeActive
		if rarely {
			state = fsm.NodeDraining
		}
		w.apply(&fsm.UpdateNode{Name: n, State: state})
	case 5:
		w.must(&fsm.SetHeal{Paused: rarely, At: 1})
	case 6:
		id := vtop.UUID{10, byte(len(ranges))}
		w.apply(&fsm.CreateTopic{ID: id, Name: id.String(), Ranges: [][]vtop.NodeName{some}, At: 1})
	case 7:
		w.apply(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{{Range: r.ID, Nodes: some,
			Transfer: fsm.Transfer{Origin: fsm.OriginOperator}}}})
	case 8:
		rep, _ := r.On(n)
		w.apply(&fsm.MarkReplicasLost{Node: n, Storage: vtop.UUID{1, n[1]}, Incarnation: w.alive[n], Reason: "test",
			Items: []fsm.LostReplica{{Range: r.ID, ReplicaID: rep.ID}}})
	case 9:
		w.apply(&fsm.ReleaseLeases{At: 1, Items: []fsm.Release{{Range: r.ID, Epoch: r.Lease.Epoch}}})
	case 10, 11:
		for _, job := range w.jobs() {
			w.apply(&fsm.UpdateRepairs{Node: job.Destination, Incarnation: w.alive[job.Destination], At: 1,
				Items: []fsm.RepairUpdate{{ID: job.ID, StepVersion: job.StepVersion, Step: fsm.RepairFailed}}})
		}
	case 12, 13, 14, 15:
		for _, node := range nodes {
			w.ends[node] = append(w.ends[node], LogEnd{Range: r.ID})
		}
	}
}

func TestWorklist_ListsOnlyChangedRanges(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.must(&fsm.SetBalance{Paused: true})
		w.manyLeases(100)
		w.startAll()
		w.pass(time.Minute)
		c := w.control
		c.Close()
		w.report(5)
		if got := c.take(&c.leases).ranges; len(got) > 0 {
			t.Errorf("%d ranges are listed after a floor has moved, want none", len(got))
		}
		w.must(&fsm.MoveLogStart{Range: w.rangeOf().ID, Epoch: w.rangeOf().Lease.Epoch, Start: 1})
		for _, list := range []*worklist{&c.leases, &c.away, &c.targets} {
			if got := c.take(list).ranges; len(got) != 1 || got[0] != w.rangeOf() {
				t.Errorf("%d ranges are listed, want only the one whose log start has moved", len(got))
			}
		}
	})
}

func TestWorklist_DoesNotListLeasesThatAreStarting(t *testing.T) {
	run(t, func(w *world) {
		w.manyLeases(100)
		w.control.Close()
		if got := w.control.take(&w.control.leases).ranges; len(got) > 0 {
			t.Errorf("%d ranges are listed, although no holder is late", len(got))
		}
	})
}
