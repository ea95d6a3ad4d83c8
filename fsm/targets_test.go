package fsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

// target returns a command that sets the target of r0 for an operator.
func target(nodes ...vtop.NodeName) *SetTargets {
	return &SetTargets{At: 1, Items: []RangeTarget{{Range: r0, Nodes: nodes,
		Transfer: Transfer{Origin: OriginOperator, Reason: "test"}}}}
}

// bring adds a node to the target of r0, or replaces another one with it. It returns the resulting repair job.
func (w *world) bring(node, instead vtop.NodeName) RepairID {
	w.t.Helper()
	nodes := slices.Clone(w.rng(r0).Target)
	if at := slices.Index(nodes, instead); at >= 0 {
		nodes[at] = node
	} else if !slices.Contains(nodes, node) {
		nodes = append(nodes, node)
	}
	w.ok(target(nodes...))
	job, ok := w.s.ActiveRepair(r0, node)
	if !ok {
		w.t.Fatalf("target %v: no repair brings a replica to %s", nodes, node)
	}
	return job.ID
}

func (w *world) wantTarget(nodes ...vtop.NodeName) {
	w.t.Helper()
	if got := w.rng(r0).Target; !slices.Equal(got, nodes) {
		w.t.Errorf("target %v, want %v", got, nodes)
	}
}

// jobsOf lists the destinations of the active repairs of r0, and the node that each replaces.
func (w *world) jobsOf() (out []string) {
	for j := range w.s.ActiveRepairs(r0) {
		out = append(out, string(j.Destination)+" for "+string(j.Replace))
	}
	return out
}

// Repair jobs follow the target: each node of the target that has no voter that can vote gets a job, and no other node
// does.
func TestSetTargets_RepairsFollow(t *testing.T) {
	w := ledWorld(t)
	w.ok(w.lostOf("n2", w.replicaOn("n2")))
	for _, step := range []struct {
		nodes []vtop.NodeName
		jobs  []string
	}{
		{[]vtop.NodeName{"n3", "n1"}, nil},
		{[]vtop.NodeName{"n1", "n2", "n3"}, []string{"n2 for n2"}},
		{[]vtop.NodeName{"n1", "n4", "n3"}, []string{"n4 for n2"}},
		{[]vtop.NodeName{"n1", "n4", "n5"}, []string{"n4 for n2", "n5 for n3"}},
		{[]vtop.NodeName{"n5", "n4", "n1", "n3", "n2"}, []string{"n2 for n2", "n4 for ", "n5 for "}},
		{[]vtop.NodeName{"n1", "n3"}, nil},
	} {
		config := w.rng(r0).ConfigVersion
		w.ok(target(step.nodes...))
		w.wantTarget(step.nodes...)
		if got := w.jobsOf(); !slices.Equal(got, step.jobs) {
			t.Errorf("target %v: repairs %v, want %v", step.nodes, got, step.jobs)
		}
		if w.rng(r0).ConfigVersion != config {
			t.Errorf("target %v: the replicas changed; only the leader of the range may change them", step.nodes)
		}
	}
}

// Setting the same target again does nothing while its repairs are active. After that, it repeats those that have
// failed.
func TestSetTargets_Repeat(t *testing.T) {
	w := ledWorld(t)
	other := rangeID(1, 1)
	both := target("n1", "n4", "n5")
	both.Items = append(both.Items,
		RangeTarget{Range: other, Nodes: []vtop.NodeName{"n1", "n2", "n4"}, Transfer: Transfer{Origin: OriginDrain}})
	w.ok(both)
	w.ok(both)
	ids := func(jobs func(func(*RepairJob) bool)) (out []RepairID) {
		for j := range jobs {
			out = append(out, j.ID)
		}
		return out
	}
	if got := ids(w.s.RepairsTo("n4")); !slices.Equal(got, []RepairID{1, 3}) {
		t.Errorf("repairs to n4: %v", got)
	}
	if got := ids(w.s.ActiveRepairs(r0)); !slices.Equal(got, []RepairID{1, 2}) {
		t.Errorf("repairs of r0: %v", got)
	}
	w.step(1, RepairFailed, failed)
	w.ok(both)
	if got := ids(w.s.Repairs()); !slices.Equal(got, []RepairID{1, 2, 3, 4}) || w.job(4).Destination != "n4" ||
		w.s.ActiveRepairCount() != 3 {
		t.Errorf("repairs %v, the last is %+v", got, w.job(4))
	}
}

func TestSetTargets_Refused(t *testing.T) {
	w := ledWorld(t)
	with := func(change func(e *RangeTarget), nodes ...vtop.NodeName) *SetTargets {
		c := target(nodes...)
		change(&c.Items[0])
		return c
	}
	w.refused(with(func(e *RangeTarget) { e.Range = rangeID(9, 0) }, "n1"), CodeUnknownRange)
	w.refused(with(func(e *RangeTarget) { e.Expected = []vtop.NodeName{"n1", "n3", "n2"} }, "n1"), CodeStaleTarget)
	w.ok(with(func(e *RangeTarget) { e.Expected = []vtop.NodeName{"n1", "n2", "n3"} }, "n2", "n1", "n3"))
	w.refused(target("n1", "n9"), CodeUnknownNode)
	w.refused(with(func(e *RangeTarget) { e.Sources = []vtop.NodeName{"n9"} }, "n1", "n4"), CodeUnknownNode)
	w.ok(&UpdateNode{Name: "n4", State: NodeDraining})
	w.refused(target("n1", "n4"), CodeConflict)
	w.ok(&UpdateNode{Name: "n3", State: NodeDraining})
	w.ok(target("n1", "n3", "n2")) // it is in the target already
	w.ok(&UpdateNode{Name: "n3", State: NodeActive})
	w.ok(&RemoveNode{Name: "n4"})
	w.refused(target("n1", "n4"), CodeNodeGone)

	heal := func(e *RangeTarget) { e.Origin = OriginHeal }
	w.ok(&SetHeal{Paused: true, Why: "disks are moved", At: 5})
	w.refused(with(heal, "n1", "n2", "n5"), CodeConflict)
	w.ok(with(heal, "n1", "n2"))
	if h := w.s.Heal(); !h.Paused || h.Why != "disks are moved" || h.Index == 0 || h.At != 5 {
		t.Errorf("heal %+v", h)
	}
	w.bring("n5", "") // an operator's request is accepted
	w.ok(&SetHeal{})
	w.ok(with(heal, "n1", "n2", "n5"))
	balance := func(e *RangeTarget) { e.Origin = OriginBalance }
	w.ok(&SetBalance{Paused: true})
	w.refused(with(balance, "n1", "n2", "n3", "n4"), CodeNodeGone)
	w.ok(&UpdateNode{Name: "n4", State: NodeActive})
	w.refused(with(balance, "n1", "n2", "n4"), CodeConflict)
	w.ok(&SetBalance{})
	w.ok(with(balance, "n1", "n2", "n4"))

	w.ok(target("n1", "n2", "n3"))
	for _, n := range []vtop.NodeName{"n1", "n2", "n3"} {
		w.ok(w.lostOf(n, w.replicaOn(n)))
	}
	w.refused(target("n1", "n2", "n5"), CodeNoSource)
	for name, c := range map[string]*SetTargets{
		"no node":               target(),
		"a node twice":          target("n1", "n1"),
		"nothing":               {},
		"no origin":             with(func(e *RangeTarget) { e.Origin = 0 }, "n1"),
		"a source twice":        with(func(e *RangeTarget) { e.Sources = []vtop.NodeName{"n2", "n2"} }, "n1"),
		"a negative rate":       with(func(e *RangeTarget) { e.MaxRate = -1 }, "n1"),
		"a factor that is none": with(func(e *RangeTarget) { e.Factor = -1 }, "n1"),
	} {
		if _, err := Encode(c); !errors.Is(err, &Refusal{Code: CodeInvalid}) {
			t.Errorf("%s: error %v", name, err)
		}
	}
}

// A repair can be cancelled at every step. No learner remains, and the node that was being replaced gets its place in
// the target back.
func TestCancelRepairs_FromEveryStep(t *testing.T) {
	for step := RepairQueued; step <= RepairPromoting; step++ {
		w := ledWorld(t)
		id := w.bring("n4", "n2")
		switch {
		case step >= RepairCatchingUp:
			w.adopt(id)
			w.step(id, step, nil)
		case step > RepairQueued:
			w.step(id, step, nil)
		}
		config, late := w.rng(r0).ConfigVersion, w.stepOf(id, step, nil)
		cancel := &CancelRepairs{IDs: []RepairID{id}, Reason: "not needed", At: 9}
		w.ok(cancel)
		w.wantTarget("n1", "n2", "n3")
		j := w.job(id)
		if j.Step != RepairCancelled || j.Outcome != OutcomeCancelled || j.Cause != "not needed" || j.UpdatedAt != 9 {
			t.Errorf("%s: job %+v", step, j)
		}
		_, there := w.rng(r0).On("n4")
		if there || (w.rng(r0).ConfigVersion > config) != (step >= RepairCatchingUp) {
			t.Errorf("%s: learner there %t, configuration %d→%d", step, there, config, w.rng(r0).ConfigVersion)
		}
		w.ok(cancel) // a repeat
		w.refused(late, CodeRepairEnded)
		if again := w.bring("n4", "n2"); again == id {
			t.Errorf("%s: the cancelled job came back", step)
		}
	}
	w := newWorld(t)
	w.refused(&CancelRepairs{IDs: []RepairID{99}, Reason: "x"}, CodeUnknownRepair)
	id := w.bring("n5", "")
	w.step(id, RepairFailed, failed)
	w.refused(&CancelRepairs{IDs: []RepairID{id}, Reason: "x"}, CodeRepairEnded)
}

// The target after a repair was cancelled or has failed is the one before the repair, without the nodes that are gone.
func TestRepairs_RestoreThePreviousTarget(t *testing.T) {
	for name, c := range map[string]struct {
		do     func(w *world) RepairID
		want   []vtop.NodeName
		factor int32
	}{
		"one more replica, and a higher factor": {func(w *world) RepairID {
			c := target("n1", "n2", "n3", "n4")
			c.Items[0].Factor = 4
			w.ok(c)
			return 1
		}, []vtop.NodeName{"n1", "n2", "n3"}, 3},
		"one that was lacking": {func(w *world) RepairID {
			w.ok(target("n1", "n2"))
			w.report(0, 0)
			w.ok(w.changeOf(RemoveVoter, "", w.replicaOn("n3")))
			return w.bring("n4", "")
		}, []vtop.NodeName{"n1", "n2"}, 3},
		"its own lost voter, which is rebuilt": {func(w *world) RepairID {
			w.ok(w.lostOf("n2", w.replicaOn("n2")))
			return w.bring("n2", "n2")
		}, []vtop.NodeName{"n1", "n2", "n3"}, 3},
		"the place of a lost voter": {func(w *world) RepairID {
			w.ok(w.lostOf("n2", w.replicaOn("n2")))
			return w.bring("n4", "n2")
		}, []vtop.NodeName{"n1", "n3"}, 3},
		"the place of a voter that was removed meanwhile": {func(w *world) RepairID {
			id := w.bring("n4", "n2")
			w.report(0, 0)
			w.ok(w.changeOf(RemoveVoter, "", w.replicaOn("n2")))
			return id
		}, []vtop.NodeName{"n1", "n3"}, 3},
		"it votes by now": {func(w *world) RepairID {
			id := w.bring("n4", "n2")
			learner := w.adopt(id)
			w.report(0, 0)
			w.ok(w.changeOf(PromoteLearner, "", learner))
			return id
		}, []vtop.NodeName{"n1", "n4", "n3"}, 3},
		"another one is cancelled": {func(w *world) RepairID {
			w.bring("n4", "n2")
			return w.bring("n5", "n3")
		}, []vtop.NodeName{"n1", "n4", "n3"}, 3},
	} {
		for _, fails := range []bool{false, true} {
			w := ledWorld(t)
			id := c.do(w)
			if fails {
				w.step(id, RepairFailed, failed)
			} else {
				w.ok(&CancelRepairs{IDs: []RepairID{id}, Reason: "not needed"})
			}
			if r := w.rng(r0); !slices.Equal(r.Target, c.want) || r.Factor != c.factor {
				t.Errorf("%s, failed %t: target %v of %d, want %v of %d", name, fails, r.Target, r.Factor, c.want, c.factor)
			}
		}
	}
}

// A voter whose damaged segments are being replaced keeps its vote, whatever the target of the range.
func TestFillHoles(t *testing.T) {
	w := ledWorld(t)
	w.report(100, 100)
	of := func(node vtop.NodeName) *FillHoles {
		return &FillHoles{Items: []NodeRange{{r0, node}}, Transfer: Transfer{Origin: OriginOperator}}
	}
	w.refused(of("n4"), CodeUnknownReplica)
	w.ok(&UpdateNode{Name: "n2", State: NodeDraining}) // even there
	id := w.ok(of("n2")).Items[0].Repair
	if again := w.ok(of("n2")).Items[0]; again.Repair != id || !again.Existing {
		t.Errorf("again: %+v", again)
	}
	if w.job(id).Replica != w.replicaOn("n2") {
		t.Fatalf("job %+v", w.job(id))
	}
	w.ok(target("n1", "n3")) // its replica serves until it is removed
	w.step(id, RepairDone, healthy)
	id = w.ok(of("n2")).Items[0].Repair
	w.ok(&CancelRepairs{IDs: []RepairID{id}, Reason: "x"})
	if _, ok := w.rng(r0).VoterOn("n2"); !ok {
		t.Fatal("I1: cancelling took the replica away")
	}
	w.wantTarget("n1", "n3")
	id = w.ok(of("n2")).Items[0].Repair
	w.ok(w.lostOf("n2", w.replicaOn("n2")))
	if j := w.job(id); j.Step != RepairFailed || !strings.Contains(j.Cause, "must be rebuilt") {
		t.Errorf("I10: job %+v", j)
	}
	w.ok(&SetHeal{Paused: true})
	heal := of("n3")
	heal.Origin = OriginHeal
	w.refused(heal, CodeConflict)
	w.ok(&SetHeal{})
	w.ok(w.lostOf("n1", w.replicaOn("n1")))
	w.refused(of("n3"), CodeNoSource)
}

// The leader cannot remove the learner of an active repair job, unless it is lost.
func TestChangeReplicas_LearnerOfAJobStays(t *testing.T) {
	w := ledWorld(t)
	learner := w.adopt(w.bring("n4", ""))
	w.refused(w.changeOf(RemoveLearner, "", learner), CodeConflict)
	w.ok(w.lostOf("n4", learner))
	w.ok(w.changeOf(RemoveLearner, "", learner))
}
