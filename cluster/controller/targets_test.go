package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

const healAfter = time.Minute

// jobs returns the active jobs, the oldest first.
func (w *world) jobs() (out []*fsm.RepairJob) {
	for j := range w.machine.State().Repairs() {
		if j.Active() {
			out = append(out, j)
		}
	}
	return out
}

func (w *world) oneJob() *fsm.RepairJob {
	w.t.Helper()
	jobs := w.jobs()
	if len(jobs) != 1 {
		w.t.Fatalf("%d jobs: %+v; healing %+v", len(jobs), jobs, w.control.Healing())
	}
	return jobs[0]
}

func (w *world) noJob(when string) {
	w.t.Helper()
	if jobs := w.jobs(); len(jobs) != 0 {
		w.t.Fatalf("%s: %+v", when, jobs[0])
	}
}

// report reports that the holder's last change of voters has settled.
func (w *world) report(at vtop.Offset) {
	w.t.Helper()
	r := w.rangeOf()
	w.must(floors(r, r.ConfigVersion, at))
}

func floors(r *fsm.Range, config uint64, at vtop.Offset) *fsm.ReportFloors {
	return &fsm.ReportFloors{Items: []fsm.FloorReport{{Range: r.ID, Epoch: r.Lease.Epoch, Config: config, Floor: at,
		QuorumPosition: at, LogEnd: at}}}
}

// follow advances a job until its replica is a learner that catches up.
func (w *world) follow(j *fsm.RepairJob) vtop.ReplicaID {
	w.t.Helper()
	w.step(j, fsm.RepairAdopting)
	learner := w.change(fsm.AddLearner, j.Destination, 0)
	w.step(j, fsm.RepairCatchingUp)
	return learner
}

// target sets the target of the range as an operator does.
func (w *world) target(nodes ...vtop.NodeName) {
	w.t.Helper()
	w.must(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{{
		Range: w.rangeOf().ID, Nodes: nodes, Transfer: fsm.Transfer{Origin: fsm.OriginOperator, Reason: "test"},
	}}})
}

// factor sets the replication factor and the target of the range.
func (w *world) factor(n int32, nodes ...vtop.NodeName) {
	w.t.Helper()
	w.must(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{{
		Range: w.rangeOf().ID, Nodes: nodes, Factor: n, Transfer: fsm.Transfer{Origin: fsm.OriginOperator},
	}}})
}

func (w *world) wantTarget(nodes ...vtop.NodeName) {
	w.t.Helper()
	if r := w.rangeOf(); !slices.Equal(r.Target, nodes) {
		w.t.Fatalf("target %v, want %v; healing %+v", r.Target, nodes, w.control.Healing())
	}
}

func (w *world) lost(node vtop.NodeName) {
	w.t.Helper()
	w.must(&fsm.MarkReplicasLost{Node: node, Storage: vtop.UUID{1, node[1]}, Incarnation: 1, Reason: "its disk was wiped",
		Items: []fsm.LostReplica{{Range: w.rangeOf().ID, ReplicaID: w.voter(node)}}})
}

// change changes the replicas as the holder does, and settles the change in the same step: the controller may
// move the lease as soon as it sees the change.
func (w *world) change(kind fsm.ReplicaChange, node vtop.NodeName, id vtop.ReplicaID) vtop.ReplicaID {
	w.t.Helper()
	return w.changeIn(w.rangeOf(), kind, node, id)
}

func (w *world) changeIn(r *fsm.Range, kind fsm.ReplicaChange, node vtop.NodeName, id vtop.ReplicaID) vtop.ReplicaID {
	w.t.Helper()
	out := w.must(
		&fsm.ChangeReplicas{Range: r.ID, Epoch: r.Lease.Epoch, Config: r.ConfigVersion, Change: kind, Node: node,
			ReplicaID: id, SettleMark: max(r.Floor, 10)},
		floors(r, r.ConfigVersion+1, 10))
	return out.ReplicaID
}

// step reports the progress of a job as its destination does.
func (w *world) step(j *fsm.RepairJob, step fsm.RepairStep) {
	w.t.Helper()
	now, _ := w.machine.State().Repair(j.ID)
	p := now.RepairProgress
	if step == fsm.RepairDone {
		p.Outcome, p.Voter, p.LogEnd, p.Floor = fsm.OutcomeHealthy, true, 10, 10
	}
	w.must(&fsm.UpdateRepairs{Node: j.Destination, Incarnation: w.alive[j.Destination], At: 1,
		Items: []fsm.RepairUpdate{{ID: j.ID, StepVersion: now.StepVersion, Step: step, Progress: p}}})
}

func (w *world) spare(names ...vtop.NodeName) {
	for _, n := range names {
		w.set(func() { w.silent[n] = false })
		w.register(n, 1)
	}
}

func (w *world) hush(names ...vtop.NodeName) {
	for _, n := range names {
		w.set(func() { w.silent[n] = true })
	}
}

// A node that is gone for --heal-after is replaced by the node with the fewest replicas in another rack.
func TestTargets_SilentNodeIsReplaced(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.racks["n4"], w.racks["n5"], w.racks["n6"] = "east", "west", "west"
		w.spare("n4", "n5", "n6")
		w.must(&fsm.UpdateNode{Name: "n1", Rack: new("east")})
		w.must(&fsm.UpdateNode{Name: "n2", Rack: new("north")})
		w.must(&fsm.CreateTopic{ID: vtop.UUID{8}, Name: "other", Ranges: [][]vtop.NodeName{{"n5"}}, At: 1})
		w.pass(time.Second)
		w.startAll()
		w.hush("n3")
		w.pass(healAfter - 2*time.Second)
		w.noJob("before its time")
		w.pass(5 * time.Second)
		w.wantTarget("n2", "n1", "n6")
		j := w.oneJob()
		if j.Destination != "n6" || j.Replace != "n3" || j.Origin != fsm.OriginHeal || j.SealTail ||
			!strings.Contains(j.Reason, "n3 has been silent") {
			t.Fatalf("job %+v", j)
		}
		w.pass(time.Minute)
		if w.oneJob().ID != j.ID {
			t.Fatal("a second job for the same replica")
		}
	})
}

// startAll starts the epochs of all granted ranges.
func (w *world) startAll() {
	w.t.Helper()
	for r := range w.machine.State().Ranges() {
		if r.Lease.Holder != "" && !r.Started {
			w.must(&fsm.StartEpochs{At: 1, Items: []fsm.EpochStart{{Range: r.ID, Epoch: r.Lease.Epoch, Start: r.Floor}}})
		}
	}
}

func TestTargets_NodeThatComesBackKeepsItsPlace(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.spare("n4")
		w.pass(time.Second)
		w.startAll()
		w.hush("n3")
		w.pass(healAfter + 5*time.Second)
		j := w.oneJob()
		w.follow(j)
		w.set(func() { w.silent["n3"] = false })
		w.pass(3 * time.Second)
		w.noJob("the node is back")
		w.wantTarget("n2", "n1", "n3")
		ended, _ := w.machine.State().Repair(j.ID)
		if ended.Step != fsm.RepairCancelled || ended.Cause != "n3 is back" || len(w.rangeOf().Replicas) != 3 {
			t.Fatalf("job %s %q, replicas %+v", ended.Step, ended.Cause, w.rangeOf().Replicas)
		}
		// Case: the node stops again, and the next job starts after a pause.
		w.hush("n3")
		w.pass(healAfter + 5*time.Second)
		w.oneJob()
	})
}

// While healing is paused, a node that is gone is not replaced, even if it is draining. Other nodes are drained.
func TestTargets_PausedHealing(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.spare("n4")
		w.pass(time.Second)
		w.startAll()
		w.must(&fsm.SetHeal{Paused: true, Why: "moving house", At: 1})
		w.hush("n3")
		w.pass(2 * healAfter)
		w.must(&fsm.UpdateNode{Name: "n3", State: fsm.NodeDraining})
		w.pass(3 * time.Second)
		w.noJob("paused")
		w.must(&fsm.UpdateNode{Name: "n1", State: fsm.NodeDraining})
		w.pass(3 * time.Second)
		if j := w.oneJob(); j.Origin != fsm.OriginDrain || j.Replace != "n1" {
			t.Fatalf("job %+v", j)
		}
	})
}

func TestTargets_NoSpareIsReported(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.pass(time.Second)
		w.startAll()
		w.must(&fsm.UpdateNode{Name: "n3", State: fsm.NodeDraining})
		w.pass(2 * time.Second)
		w.noJob("nowhere to go")
		if why := w.control.Healing().Stuck[w.rangeOf().ID]; !strings.Contains(why, "n3 is draining") ||
			!strings.Contains(why, "n1, n2") {
			t.Fatalf("stuck: %q", why)
		}
		w.spare("n4")
		w.pass(3 * time.Second)
		if j := w.oneJob(); j.Destination != "n4" || j.Replace != "n3" {
			t.Fatalf("job %+v", j)
		}
		if why := w.control.Healing().Stuck[w.rangeOf().ID]; why != "" {
			t.Fatalf("still stuck: %s", why)
		}
		// Case: the drain is cancelled.
		w.must(&fsm.UpdateNode{Name: "n3", State: fsm.NodeActive})
		w.pass(2 * time.Second)
		w.noJob("not draining any more")
		w.wantTarget("n2", "n1", "n3")
	})
}

// Two of three voters are dead. A change could leave less than a majority alive, so none starts.
func TestTargets_NothingIsReplacedWithoutALivingMajority(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.spare("n4")
		w.pass(time.Second)
		w.must(&fsm.GrantLeases{At: 1,
			Items: []fsm.Grant{{Range: w.rangeOf().ID, Holder: "n1", Incarnation: 1, Expected: w.rangeOf().LastEpoch,
				Reason: "test"}}})
		w.startAll()
		w.hush("n2", "n3")
		w.pass(healAfter + 5*time.Second)
		w.noJob("no majority")
		if why := w.control.Healing().Stuck[w.rangeOf().ID]; !strings.Contains(why, "only 1 of 3 voters is alive") {
			t.Fatalf("stuck: %q", why)
		}
	})
}

// A lost replica is rebuilt on the same node while that is alive, otherwise on another node.
func TestTargets_LostReplicaIsRebuilt(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.spare("n4")
		w.pass(time.Second)
		w.startAll()
		lost := w.voter("n3")
		w.lost("n3")
		w.pass(3 * time.Second)
		j := w.oneJob()
		if j.Destination != "n3" || j.Replace != "n3" || j.Origin != fsm.OriginHeal || j.Reason != "its disk was wiped" {
			t.Fatalf("job %+v", j)
		}
		w.report(10)
		w.follow(j)
		w.change(fsm.RemoveVoter, "", lost)
		w.hush("n3")
		w.pass(healAfter + 10*time.Second)
		w.wantTarget("n2", "n1", "n4")
		if next := w.oneJob(); next.Destination != "n4" || len(w.rangeOf().Replicas) != 2 {
			t.Fatalf("job %+v, replicas %+v", next, w.rangeOf().Replicas)
		}
	})
}

// Only a few repairs run at the same time. Others start when those end.
func TestTargets_AFewAtATime(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.spare("n4", "n5")
		id := vtop.UUID{8}
		cmd := &fsm.CreateTopic{ID: id, Name: "wide", At: 1}
		for range 10 {
			cmd.Ranges = append(cmd.Ranges, []vtop.NodeName{"n1", "n2", "n3"})
		}
		w.must(cmd)
		w.pass(time.Second)
		w.startAll()
		w.hush("n3")
		w.pass(healAfter + 5*time.Second)
		jobs := w.jobs()
		if len(jobs) != 2 || jobs[0].Destination == jobs[1].Destination {
			t.Fatalf("%d jobs: want 2 to two nodes", len(jobs))
		}
		if h := w.control.Healing(); h.Running != 2 || h.Limit != 2 {
			t.Fatalf("healing %+v", h)
		}
		w.must(&fsm.CancelRepairs{IDs: []fsm.RepairID{jobs[0].ID}, Reason: "test", At: 1})
		w.pass(3 * time.Second)
		next := w.jobs()
		if len(next) != 2 || slices.ContainsFunc(next, func(j *fsm.RepairJob) bool { return j.Range == jobs[0].Range }) {
			t.Fatalf("after one was cancelled: another range first, %+v", next)
		}
		w.pass(time.Minute)
		if len(w.jobs()) != 2 {
			t.Fatal("more than two")
		}
	})
}

// A topic that was created with too few nodes gets its missing replicas when nodes join. Its target shrinks with
// its replication factor.
func TestTargets_FollowTheReplicationFactor(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		factor := func(n int32) { w.factor(n, w.rangeOf().Target...) }
		w.pass(time.Second)
		w.startAll()
		factor(4)
		w.pass(3 * time.Second)
		w.noJob("all nodes have a replica")
		if h := w.control.Healing(); len(h.Stuck) != 0 {
			t.Fatalf("a small cluster is reported as an error: %+v", h)
		}
		w.spare("n4")
		w.pass(3 * time.Second)
		w.wantTarget("n2", "n1", "n3", "n4")
		w.oneJob()
		factor(3)
		w.pass(againFirst)
		w.noJob("three are enough, and n4 has nothing yet")
		w.wantTarget("n2", "n1", "n3")
		// Case: the draining node is removed, whatever its place in the target.
		w.must(&fsm.UpdateNode{Name: "n1", State: fsm.NodeDraining})
		factor(2)
		w.pass(3 * time.Second)
		w.wantTarget("n2", "n3")
	})
}

// A repair is replaced by another one if its destination or all its sources are gone. This applies to repairs of
// operators, too.
func TestTargets_RepairThatCannotEnd(t *testing.T) {
	for name, c := range map[string]struct {
		sources []vtop.NodeName
		dies    vtop.NodeName
		cause   string
		want    []vtop.NodeName
	}{
		// n3 still votes
		"its destination": {nil, "n4", "node n4 is no longer in the target of t/0: n4 has been silent",
			[]vtop.NodeName{"n2", "n1", "n3"}},
		"its only source": {[]vtop.NodeName{"n3"}, "n3", "--source", []vtop.NodeName{"n2", "n1", "n4"}},
	} {
		t.Run(name, func(t *testing.T) {
			runHealing(t, healAfter, func(w *world) {
				w.spare("n4")
				w.pass(time.Second)
				w.startAll()
				w.must(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{{
					Range: w.rangeOf().ID, Nodes: []vtop.NodeName{"n2", "n1", "n4"},
					Transfer: fsm.Transfer{Origin: fsm.OriginOperator, Sources: c.sources},
				}}})
				asked := w.oneJob()
				w.must(&fsm.SetHeal{Paused: true, Why: "moving house", At: 1})
				w.hush(c.dies)
				w.pass(2 * healAfter)
				if w.oneJob().ID != asked.ID {
					t.Fatal("the job ended while healing is paused: nodes may be away on purpose")
				}
				w.must(&fsm.SetHeal{At: 1})
				w.pass(5 * time.Second)
				if asked, _ = w.machine.State().Repair(asked.ID); asked.Step != fsm.RepairCancelled ||
					!strings.Contains(asked.Cause, c.cause) {
					t.Fatalf("job %s: %s", asked.Step, asked.Cause)
				}
				w.wantTarget(c.want...)
			})
		})
	}
}

// A holder outside the target keeps its replica until it has transferred the lease. The lease is transferred as
// soon as every node of the target has a voter, but not earlier, even if the node that replaced the holder is
// draining by then.
func TestTargets_HolderOutsideTheTargetLosesTheLease(t *testing.T) {
	for name, drains := range map[string]bool{"": false, "its successor drains": true} {
		t.Run(name, func(t *testing.T) {
			runHealing(t, healAfter, func(w *world) {
				w.spare("n4")
				w.pass(time.Second)
				w.started(10)
				w.report(10)
				w.target("n4", "n1", "n3")
				j := w.oneJob()
				learner := w.follow(j)
				w.step(j, fsm.RepairPromoting)
				w.pass(3 * time.Second)
				w.wantHolder("n2", 1)
				if drains {
					w.must(&fsm.UpdateNode{Name: "n4", State: fsm.NodeDraining})
				}
				w.change(fsm.PromoteLearner, "", learner)
				w.pass(3 * time.Second)
				r := w.rangeOf()
				if r.Lease.Holder == "n2" || drains && r.Lease.Holder == "n4" || r.Lease.Epoch != 2 ||
					!strings.Contains(r.GrantReason, "n2 is no longer in the range's target") {
					t.Fatalf("lease %+v, %s", r.Lease, r.GrantReason)
				}
				w.started(10)
				w.pass(time.Minute)
				if now := w.rangeOf().Lease; now.Holder == "n2" {
					t.Fatalf("the lease went back to the node that is replaced: %+v", now)
				}
			})
		})
	}
}

func TestController_PrefersAHealthyVoterToADamagedOne(t *testing.T) {
	run(t, func(w *world) {
		w.pass(time.Second)
		r := w.started(0)
		w.set(func() { w.ends["n1"] = []LogEnd{{Range: r.ID, End: 12, LastEpoch: 1, Damaged: true}} })
		w.set(func() { w.ends["n3"] = []LogEnd{{Range: r.ID, End: 10, LastEpoch: 1}} })
		w.hush("n2")
		w.pass(4 * time.Second)
		w.wantHolder("n3", 2)
	})
}

// While no node of the target can lead, a transfer could only go to another node that has to give the lease up again.
func TestTargets_LeaseStaysUntilANodeOfTheTargetCanLead(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.pass(time.Second)
		w.started(10)
		w.hush("n3")
		w.pass(5 * time.Second)
		w.factor(1, "n3")
		w.pass(5 * time.Second)
		w.wantHolder("n2", 1)
		w.set(func() {
			w.ends["n3"] = []LogEnd{{Range: w.rangeOf().ID, End: 10, LastEpoch: 1}}
			w.silent["n3"] = false
		})
		w.pass(3 * time.Second)
		w.wantHolder("n3", 2)
	})
}

func TestTargets_LowerFactorDropsTheNodeThatIsDown(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.pass(time.Second)
		w.started(10)
		w.target("n3", "n2", "n1")
		w.hush("n3")
		w.pass(5 * time.Second)
		w.factor(2, "n3", "n2", "n1")
		w.pass(3 * time.Second)
		w.wantTarget("n2", "n1")
	})
}

// Without a spare node, a lower replication factor is the only way to get rid of a node that is gone.
func TestTargets_LowerFactorDropsTheNodeThatIsGone(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.pass(time.Second)
		w.started(10)
		w.target("n2", "n3", "n1")
		w.hush("n3")
		w.pass(2 * healAfter)
		w.factor(2, "n2", "n3", "n1")
		w.pass(3 * time.Second)
		w.wantTarget("n2", "n1")
	})
}
