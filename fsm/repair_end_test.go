package fsm

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

// If a command removes something that a job depends on, the same entry ends the job and records the cause.
func TestRepairs_EndWhenADependencyIsRemoved(t *testing.T) {
	for name, c := range map[string]struct {
		do    func(w *world, learner vtop.ReplicaID)
		step  RepairStep
		cause string
	}{
		"the topic is deleted": {func(w *world, _ vtop.ReplicaID) { w.ok(&DeleteTopic{ID: uuid(1)}) }, RepairCancelled,
			"deleted"},
		"the destination is removed": {func(w *world, _ vtop.ReplicaID) { w.ok(&RemoveNode{Name: "n4"}) }, RepairFailed,
			"removed from the cluster"},
		"the range is recovered from another, with loss": {func(w *world, _ vtop.ReplicaID) {
			w.ok(w.recoverOf("n3", 0, 5))
		}, RepairFailed, "removed from the range"},
		"the runner gives up": {func(w *world, _ vtop.ReplicaID) { w.step(1, RepairFailed, failed) }, RepairFailed,
			"disk full"},
	} {
		w := ledWorld(t)
		id := w.bring("n4", "")
		learner := w.adopt(id)
		c.do(w, learner)
		j := w.job(id)
		if j.Step != c.step || !strings.Contains(j.Cause, c.cause) || j.Name != "lines/0" || j.Ended != w.s.Index() {
			t.Errorf("%s: job %+v", name, j)
		}
		if r, ok := w.s.Range(r0); ok {
			if _, there := r.On("n4"); there {
				t.Errorf("%s: the learner is still there", name)
			}
		}
		for range w.s.RepairsTo("n4") {
			t.Errorf("%s: still active", name)
		}
	}
}

// A node becomes gone before its job has a replica; also with the older command.
func TestUpdateNode_GoneEndsRepairs(t *testing.T) {
	w := ledWorld(t)
	id := w.bring("n4", "")
	w.ok(&UpdateNode{Name: "n4", State: NodeGone})
	if j := w.job(id); j.Step != RepairFailed || j.Outcome != OutcomeFailed || j.Cause == "" {
		t.Errorf("job %+v", j)
	}
}

// If a learner may have lost data, its job starts again with a new replica id (I10), but not an unlimited number of
// times (I13).
func TestRepairs_StartAgainWhenTheReplicaIsLost(t *testing.T) {
	w := ledWorld(t)
	id := w.bring("n4", "")
	for disk := uint64(1); ; disk++ {
		learner := w.adopt(id)
		before := *w.job(id)
		w.refused(&RegisterNode{Name: "n4", Identity: identityOf("n4", disk, 1)}, CodePending)
		w.ok(&AdmitPending{Name: "n4", Storage: identityOf("n4", disk, 1).Storage, Reason: "node replace"})
		j := w.job(id)
		if before.Attempts == MaxRepairAttempts {
			if j.Step != RepairFailed || !strings.Contains(j.Cause, "may have lost data") {
				t.Errorf("I13: job %+v", j)
			}
			break
		}
		if j.Step != RepairQueued || j.Replica != 0 || j.StepVersion != before.StepVersion+1 ||
			j.Attempts != before.Attempts+1 || j.LastError == "" {
			t.Fatalf("job %+v", j)
		}
		w.ok(w.changeOf(RemoveLearner, "", learner)) // the leader removes it: it no longer belongs to the job
		if !w.job(id).Active() {
			t.Fatalf("job %+v", w.job(id))
		}
	}
}

// Of the ended jobs, only the last ones are kept. New jobs are refused if too many are active (I13).
func TestRepairs_AreBounded(t *testing.T) {
	w := ledWorld(t)
	keeps := w.bring("n5", "") // older than all, and ends last
	for range MaxEndedRepairs + 3 {
		id := w.s.lastRepair + 1
		s, outs := w.s.Apply(w.s.Index()+1, target("n1", "n2", "n3", "n5", "n4"),
			&CancelRepairs{IDs: []RepairID{id}, Reason: "x"})
		if outs[1].Items[0].Refusal != nil {
			t.Fatal(outs)
		}
		w.s = s
	}
	w.ok(&CancelRepairs{IDs: []RepairID{keeps}, Reason: "x"})
	if n := w.s.repairs.Len(); n != MaxEndedRepairs {
		t.Errorf("%d jobs are kept", n)
	}
	if _, ok := w.s.Repair(keeps); !ok {
		t.Error("the job that ended last was forgotten")
	}
	if _, ok := w.s.Repair(keeps + 1); ok {
		t.Error("the job that ended first is still there")
	}

	places := make([][]vtop.NodeName, MaxRangesPerTopic)
	for i := range places {
		places[i] = []vtop.NodeName{"n1"}
	}
	w.ok(&CreateTopic{ID: uuid(2), Name: "many", Ranges: places})
	cmd := target("n1", "n2", "n3", "n4")
	for i := range int32(MaxActiveRepairs) {
		cmd.Items = append(cmd.Items, RangeTarget{Range: rangeID(2, i), Nodes: []vtop.NodeName{"n4"},
			Transfer: Transfer{Origin: OriginDrain}})
	}
	out := w.do(cmd)
	if last := out.Items[MaxActiveRepairs]; last.Refusal == nil || last.Refusal.Code != CodeLimit ||
		out.Items[MaxActiveRepairs-1].Refusal != nil {
		t.Errorf("the last item: %+v", last)
	}
	w.ok(&DeleteTopic{ID: uuid(2)})
	if w.s.ActiveRepairCount() != 1 || w.s.repairs.Len() != 1+MaxEndedRepairs {
		t.Errorf("%d active of %d", w.s.ActiveRepairCount(), w.s.repairs.Len())
	}
}

func TestRemoveNode(t *testing.T) {
	w := ledWorld(t)
	out := w.refused(&RemoveNode{Name: "n1"}, CodeInUse)
	if m := out.Refusal.Message; !strings.Contains(m, "holds 1 lease (lines/0)") ||
		!strings.Contains(m, "2 voters (lines/0, lines/1)") {
		t.Errorf("message %q", m)
	}
	w.ok(w.lostOf("n2", w.replicaOn("n2")))
	w.refused(&RemoveNode{Name: "n2"}, CodeInUse) // a lost voter counts in the quorum's size: its leader removes it
	w.refused(&RemoveNode{Name: "n9"}, CodeUnknownNode)
	w.refused(&RemoveNode{Name: "n4", Incarnation: 2}, CodeStaleIncarnation)

	learner := w.ok(w.changeOf(AddLearner, "n4", 0)).ReplicaID
	w.refused(&RegisterNode{Name: "n4", Identity: identityOf("n4", 1, 1)}, CodePending)
	config := w.rng(r0).ConfigVersion
	w.ok(&RemoveNode{Name: "n4", Incarnation: 1})
	if _, ok := w.rng(r0).Replica(learner); ok || w.rng(r0).ConfigVersion != config+1 {
		t.Errorf("range %+v", w.rng(r0))
	}
	if n := w.node("n4"); n.State != NodeGone || n.Broker != 4 || n.Pending != nil {
		t.Errorf("node %+v", n)
	}
	w.ok(&RemoveNode{Name: "n4"}) // a repeat
	places := make([][]vtop.NodeName, 13)
	for i := range places {
		places[i] = []vtop.NodeName{"n5"}
	}
	w.ok(&CreateTopic{ID: uuid(2), Name: "many", Ranges: places})
	if m := w.refused(&RemoveNode{Name: "n5"}, CodeInUse).Refusal.Message; !strings.Contains(m, "many/9 and 3 more") ||
		len(m) > MaxText {
		t.Errorf("message %q", m)
	}
}

// repairState has jobs of several kinds, with every field set in at least one of them, and a range that was recovered.
func repairState(t *testing.T) *State {
	t.Helper()
	w := ledWorld(t)
	w.report(9, 9)
	full := target("n1", "n2", "n4")
	full.Items[0].Transfer = Transfer{SealTail: true, Sources: []vtop.NodeName{"n1"}, MaxRate: 9, Origin: OriginDrain,
		Reason: "why"}
	w.ok(full)
	w.adopt(1)
	w.step(1, RepairCatchingUp, func(p *RepairProgress) {
		*p = everyProgress()
		p.Outcome, p.Voter = OutcomeNone, false
	})
	other := func(factor int32, nodes ...vtop.NodeName) *SetTargets {
		return &SetTargets{Items: []RangeTarget{{Range: rangeID(1, 1), Nodes: nodes, Factor: factor,
			Transfer: Transfer{Origin: OriginHeal}}}, At: 3}
	}
	w.ok(other(4, "n1", "n2", "n3", "n5"))
	w.step(2, RepairFailed, failed)
	w.ok(&FillHoles{Items: []NodeRange{{r0, "n3"}}, Transfer: Transfer{Origin: OriginOperator}})
	w.step(3, RepairDone, healthy)
	w.ok(other(0, "n1", "n2", "n3", "n4"))
	w.ok(&SetHeal{Paused: true, Why: "why", At: 8})
	w.ok(&SetBalance{Paused: true, Why: "because", At: 9})
	w.ok(w.recoverOf("n2", 5, 12))
	return w.s
}

func TestRepairs_SaveAndLoadEveryField(t *testing.T) {
	s := repairState(t)
	saved := save(t, s)
	wantLoaded(t, s, saved)
	compareGolden(t, "testdata/snapshot_repair.golden", []byte(hex.EncodeToString(saved)+"\n"))
	job, _ := s.Repair(1)
	twice := rewrite(func(w *recordWriter) { w.record(recordCluster, s.clusterRecord()) },
		func(w *recordWriter) { w.record(recordRepair, job) }, func(w *recordWriter) { w.record(recordRepair, job) })
	if _, err := Load(bytes.NewReader(twice)); err == nil || !strings.Contains(err.Error(), "duplicate repair job 1") {
		t.Errorf("one job twice: %v", err)
	}
}

// The changes of jobs that a machine reports to its observers.
func TestMachine_ReportsRepairChanges(t *testing.T) {
	w := ledWorld(t)
	m := New(Options{})
	m.Replace(w.s)
	var seen []string
	m.Observe(func(c Change) { seen = append(seen, fmt.Sprintf("%t %t %d", c.Repairs, c.Nodes, len(c.Ranges))) })
	next := w.s.Index() + 1
	m.ApplyCommands(next, target("n1", "n2", "n3", "n4"))
	m.ApplyCommands(next+1, &SetHeal{Paused: true})
	m.ApplyCommands(next+2, &AllocateProducerIDs{Node: "n1", Incarnation: 1, Count: 1})
	m.ApplyCommands(next+3, &DeleteTopic{ID: uuid(1)})
	if want := []string{"true false 1", "false true 0", "false false 0", "true false 2"}; !slices.Equal(seen, want) {
		t.Errorf("seen %q, want %q", seen, want)
	}
}
