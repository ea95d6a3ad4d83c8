package fsm

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

func (w *world) job(id RepairID) *RepairJob {
	w.t.Helper()
	j, ok := w.s.Repair(id)
	if !ok {
		w.t.Fatalf("no repair %d", id)
	}
	return j
}

// stepOf returns an update that moves a job to a step, with its progress.
func (w *world) stepOf(id RepairID, step RepairStep, say func(*RepairProgress)) *UpdateRepairs {
	w.t.Helper()
	j := w.job(id)
	u := RepairUpdate{ID: id, StepVersion: j.StepVersion, Step: step, Progress: j.RepairProgress}
	if say != nil {
		say(&u.Progress)
	}
	return &UpdateRepairs{Node: j.Destination, Incarnation: w.node(j.Destination).Incarnation, Items: []RepairUpdate{u},
		At: 2}
}

func (w *world) step(id RepairID, step RepairStep, say func(*RepairProgress)) {
	w.t.Helper()
	w.ok(w.stepOf(id, step, say))
}

// adopt moves a job to RepairCatchingUp and adds its learner.
func (w *world) adopt(id RepairID) vtop.ReplicaID {
	w.t.Helper()
	w.step(id, RepairAdopting, nil)
	learner := w.ok(w.changeOf(AddLearner, w.job(id).Destination, 0)).ReplicaID
	if got := w.job(id).Replica; got != learner {
		w.t.Fatalf("repair %d works for replica %d, the leader has added %d for it", id, got, learner)
	}
	w.step(id, RepairCatchingUp, nil)
	return learner
}

func healthy(p *RepairProgress) {
	p.Outcome, p.Voter, p.LogEnd, p.Floor, p.Waiting = OutcomeHealthy, true, 120, 100, "nothing"
	p.BytesPerSecond, p.ActiveSources = 5, []vtop.NodeName{"n1"}
}

func failed(p *RepairProgress) { p.Outcome, p.Cause = OutcomeFailed, "disk full" }

// One complete repair, with the commands of the destination and of the leader.
func TestRepair_FromQueuedToDone(t *testing.T) {
	w := ledWorld(t)
	w.report(100, 100)
	lost := w.replicaOn("n2")
	w.ok(w.lostOf("n2", lost))
	id := w.bring("n4", "n2")
	if j := w.job(id); j.Step != RepairQueued || j.StepVersion != 1 || j.Name != "lines/0" || j.SealedEnd != NoOffset ||
		j.Created == 0 {
		t.Fatalf("job %+v", j)
	}
	w.step(id, RepairSealing, nil)
	w.step(id, RepairTransferring, func(p *RepairProgress) { p.SealedEnd, p.Epoch, p.BytesTotal = 100, 1, 1000 })
	version := w.job(id).StepVersion
	w.step(id, RepairTransferring, func(p *RepairProgress) { p.BytesDone, p.Waiting = 500, "source n3 is full" })
	if j := w.job(id); j.StepVersion != version || j.BytesDone != 500 || j.Waiting == "" || j.UpdatedAt != 2 {
		t.Fatalf("job %+v: progress alone leaves the step version", j)
	}
	learner := w.adopt(id)
	w.report(100, 100)
	w.ok(w.changeOf(RemoveVoter, "", lost))
	w.step(id, RepairPromoting, nil)
	w.refused(w.stepOf(id, RepairDone, healthy), CodeNotVoter) // I12: reported, but not true
	w.report(100, 100)
	w.ok(w.changeOf(PromoteLearner, "", learner))
	w.step(id, RepairDone, healthy)
	j := w.job(id)
	if j.Active() || j.Ended != w.s.Index() || j.Waiting != "" || j.BytesPerSecond != 0 ||
		!slices.Equal(j.ActiveSources, []vtop.NodeName{"n1"}) || j.Replica != learner {
		t.Errorf("job %+v", j)
	}
	w.refused(w.stepOf(id, RepairDone, nil), CodeRepairEnded)
	if next := w.bring("n5", "n3"); next == id {
		t.Error("an id was used again")
	}
}

// Only the registered process of the destination can change a job, only if it knows the present step, and only to a
// higher step.
func TestUpdateRepairs_CompareAndSet(t *testing.T) {
	w := ledWorld(t)
	id := w.bring("n4", "")
	late := w.stepOf(id, RepairTransferring, nil)
	w.step(id, RepairSealing, nil)
	w.refused(late, CodeStaleStep)
	w.refused(w.stepOf(id, RepairQueued, func(p *RepairProgress) { p.LastError = "why" }), CodeConflict)
	w.step(id, RepairTransferring, nil)
	stranger := w.stepOf(id, RepairTransferring, nil)
	stranger.Node = "n5"
	w.refused(stranger, CodeConflict)
	earlier := w.stepOf(id, RepairAdopting, nil)
	w.ok(&RegisterNode{Name: "n4", Identity: identityOf("n4", 0, 2)})
	w.refused(earlier, CodeStaleIncarnation)
	unknown := w.stepOf(id, RepairTransferring, nil)
	unknown.Items[0].ID = 99
	w.refused(unknown, CodeUnknownRepair)

	// Sealing is the only earlier step to which a job can return. The update must say why, and the attempt is counted.
	w.refused(w.stepOf(id, RepairSealing, nil), CodeConflict)
	version := w.job(id).StepVersion
	w.step(id, RepairSealing, func(p *RepairProgress) { p.LastError = "the adoption failed" })
	if j := w.job(id); j.Attempts != 2 || j.StepVersion != version+1 {
		t.Fatalf("job %+v", j)
	}
	for w.job(id).Attempts < MaxRepairAttempts {
		w.step(id, RepairTransferring, nil)
		w.step(id, RepairSealing, func(p *RepairProgress) { p.LastError = "the adoption failed" })
	}
	w.step(id, RepairTransferring, nil)
	w.refused(w.stepOf(id, RepairSealing, func(p *RepairProgress) { p.LastError = "again" }), CodeLimit) // I13
	w.step(id, RepairFailed, failed)
	w.refused(w.stepOf(id, RepairTransferring, func(p *RepairProgress) { *p = NewRepairProgress() }), CodeRepairEnded)
}

// A job can catch up only after the leader has added its replica, and not if that replica may have lost data (I10).
func TestUpdateRepairs_ReplicaFits(t *testing.T) {
	w := ledWorld(t)
	id := w.bring("n4", "")
	w.refused(w.stepOf(id, RepairCatchingUp, nil), CodeUnknownReplica)
	w.refused(w.stepOf(id, RepairDone, healthy), CodeUnknownReplica)
	learner := w.adopt(id)
	late := w.stepOf(id, RepairPromoting, nil)
	w.ok(w.lostOf("n4", learner))
	w.refused(late, CodeStaleStep)
	if j := w.job(id); j.Step != RepairQueued || j.Replica != 0 {
		t.Errorf("job %+v", j)
	}
}

func TestUpdateRepairs_Shape(t *testing.T) {
	for name, c := range map[string]struct {
		step RepairStep
		say  func(*RepairProgress)
	}{
		"done without an outcome": {RepairDone, nil},
		"healthy and not done":    {RepairPromoting, healthy},
		"healthy without a vote":  {RepairDone, func(p *RepairProgress) { healthy(p); p.Voter = false }},
		"healthy below the floor": {RepairDone, func(p *RepairProgress) { healthy(p); p.LogEnd = 99 }},
		"healthy with a gap":      {RepairDone, func(p *RepairProgress) { healthy(p); p.Gap = 1 }},
		"a gap of nothing":        {RepairDone, func(p *RepairProgress) { p.Outcome, p.Cause = OutcomeGap, "why" }},
		"a gap without a cause":   {RepairDone, func(p *RepairProgress) { p.Outcome, p.Gap = OutcomeGap, 4 }},
		"failed without a cause":  {RepairFailed, func(p *RepairProgress) { p.Outcome = OutcomeRefused }},
		"failed but still active": {RepairTransferring, failed},
		"cancelled by its runner": {RepairCancelled, func(p *RepairProgress) { p.Outcome = OutcomeCancelled }},
		"an unknown outcome":      {RepairDone, func(p *RepairProgress) { p.Outcome = 77 }},
		"a negative count":        {RepairTransferring, func(p *RepairProgress) { p.BytesDone = -1 }},
		"an offset below none":    {RepairTransferring, func(p *RepairProgress) { p.SealedEnd = -2 }},
		"no step":                 {0, nil},
		"too many sources": {RepairTransferring,
			func(p *RepairProgress) { p.ActiveSources = make([]vtop.NodeName, MaxRepairSources+1) }},
		"a text without end": {RepairTransferring,
			func(p *RepairProgress) { p.Waiting = strings.Repeat("x", MaxText+1) }},
		"a dropped source without name": {RepairTransferring,
			func(p *RepairProgress) { p.DroppedSources = []DroppedSource{{Reason: "x"}} }},
		"a dropped source without limit": {RepairTransferring,
			func(p *RepairProgress) { p.DroppedSources = make([]DroppedSource, MaxRepairSources+1) }},
	} {
		p := NewRepairProgress()
		if c.say != nil {
			c.say(&p)
		}
		cmd := &UpdateRepairs{Node: "n1", Incarnation: 1,
			Items: []RepairUpdate{{ID: 1, StepVersion: 1, Step: c.step, Progress: p}}}
		if _, err := Encode(cmd); !errors.Is(err, &Refusal{Code: CodeInvalid}) && !errors.Is(err, &Refusal{Code: CodeLimit}) {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
