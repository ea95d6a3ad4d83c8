package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
)

// How repair jobs change with commands, and with the ranges and nodes that they refer to.

func (s *shape) transfer(q Transfer) {
	s.atMost("sources", len(q.Sources), MaxRepairSources)
	for i, n := range q.Sources {
		s.node(n)
		s.must(!slices.Contains(q.Sources[:i], n), "duplicate source %q", n)
	}
	s.must(q.MaxRate >= 0, "rate %d is negative", q.MaxRate)
	s.must(q.Origin >= OriginOperator && q.Origin <= OriginBalance, "unknown repair origin %d", q.Origin)
	s.text("reason", q.Reason)
}

func (s *shape) repairProgress(p RepairProgress) {
	s.must(p.Epoch >= vtop.NoEpoch, "epoch %d is negative", p.Epoch)
	for _, o := range []vtop.Offset{p.SealedEnd, p.LogEnd, p.Floor} {
		s.must(o >= NoOffset, "offset %d: must be -1 or more", o)
	}
	for _, n := range []int64{p.RecordsSealed, int64(p.Segments), p.BytesTotal, p.BytesDone, p.BytesPerSecond, p.Gap} {
		s.must(n >= 0, "count %d is negative", n)
	}
	s.offset("copied to", p.CopiedTo)
	s.atMost("sources", len(p.ActiveSources), MaxRepairSources)
	for _, n := range p.ActiveSources {
		s.node(n)
	}
	s.atMost("dropped sources", len(p.DroppedSources), MaxRepairSources)
	for _, d := range p.DroppedSources {
		s.node(d.Node)
		s.text("reason", d.Reason)
	}
	s.text("last error", p.LastError)
	s.text("waiting", p.Waiting)
	s.text("cause", p.Cause)
}

// repairEnds checks that the outcome matches the step, and that an outcome with missing records has a cause.
func (s *shape) repairEnds(step RepairStep, p RepairProgress) {
	switch p.Outcome {
	case OutcomeNone:
		s.must(step.Active(), "a job that is %s needs an outcome", step)
	case OutcomeHealthy:
		s.must(step == RepairDone, "a job that is %s cannot have the outcome healthy", step)
		s.must(p.Voter && p.Gap == 0 && p.Floor >= 0 && p.LogEnd >= p.Floor,
			"outcome healthy contradicts voter %t, gap %d, log end %d, floor %d", p.Voter, p.Gap, p.LogEnd, p.Floor)
	case OutcomeGap:
		s.must(step == RepairDone, "a job that is %s cannot have the outcome gap", step)
		s.must(p.Gap > 0 && p.Cause != "", "outcome gap needs a number of offsets and a cause, got %d and %q", p.Gap, p.Cause)
	case OutcomeFailed, OutcomeRefused:
		s.must(step == RepairFailed, "a job that is %s cannot have the outcome failed or refused", step)
		s.must(p.Cause != "", "a failed job needs a cause")
	case OutcomeCancelled:
		s.must(step == RepairCancelled, "a job that is %s cannot have the outcome cancelled", step)
	default:
		s.must(false, "unknown repair outcome %d", p.Outcome)
	}
}

func (d *draft) activeRepair(id RepairID) (*RepairJob, *Refusal) {
	job, ok := d.s.Repair(id)
	if !ok {
		return nil, refusef(CodeUnknownRepair, "repair %d does not exist, or ended long ago", id)
	}
	if !job.Active() {
		return job, refusef(CodeRepairEnded, "repair %d of %s has already ended: %s %s", id, job.Name, job.Step, job.Cause)
	}
	return job, nil
}

// beginRepair adds a new job. If the destination already has a learner, the job uses it.
func (d *draft) beginRepair(job RepairJob) RepairID {
	d.s.lastRepair++
	job.ID, job.Name, job.Created, job.UpdatedAt = d.s.lastRepair, d.s.RangeName(job.Range), d.index, job.CreatedAt
	job.Step, job.StepVersion, job.Attempts, job.RepairProgress = RepairQueued, 1, 1, NewRepairProgress()
	if r, ok := d.s.Range(job.Range); ok && job.Replica == 0 {
		rep, _ := r.On(job.Destination)
		job.Replica = rep.ID
	}
	d.putRepair(&job)
	return job.ID
}

// putRepair stores a job. If more than MaxEndedRepairs have ended, it removes those that ended first.
func (d *draft) putRepair(j *RepairJob) {
	d.s.setRepair(j)
	d.repairs = true
	for d.s.ended.Len() > MaxEndedRepairs {
		oldest, _ := d.s.ended.PopMin()
		d.s.repairs.Delete(&RepairJob{ID: oldest.id})
	}
}

// endRepair ends a job and clears the fields that only active jobs have. Unless the job is done, the learner that it
// created is removed. j is not published yet.
func (d *draft) endRepair(j *RepairJob, step RepairStep) {
	j.Step, j.Ended = step, d.index
	j.StepVersion++
	j.BytesPerSecond, j.Waiting = 0, ""
	switch {
	case step == RepairCancelled:
		j.Outcome = OutcomeCancelled
	case step == RepairFailed && j.Outcome == OutcomeNone:
		j.Outcome = OutcomeFailed
	}
	d.putRepair(j)
	if step != RepairDone && j.Replica != 0 && !j.Holes {
		d.dropLearner(j.Range, j.Replica)
	}
}

// dropLearner removes a replica if it is a learner. Learners do not count, so no quorum changes.
func (d *draft) dropLearner(id vtop.Range, replica vtop.ReplicaID) {
	old, ok := d.s.Range(id)
	if !ok {
		return
	}
	i := slices.IndexFunc(old.Replicas, func(rep Replica) bool { return rep.ID == replica && rep.Role == Learner })
	if i < 0 {
		return
	}
	r := old.clone()
	r.Replicas = slices.Delete(slices.Clone(old.Replicas), i, i+1)
	r.ConfigVersion++
	r.QuorumPosition = NoOffset
	d.putRange(r)
}

// repairsFollow updates the jobs of a range whose target or replicas have changed. A job is cancelled if its
// destination is no longer in the target. It fails if its replica was removed. It starts again if its replica was
// marked lost.
func (d *draft) repairsFollow(r *Range) {
	for _, old := range slices.Collect(d.s.ActiveRepairs(r.ID)) {
		if old, _ = d.s.Repair(old.ID); !old.Active() {
			continue // it has ended together with the previous job, because its learner was removed
		}
		r, _ = d.s.Range(r.ID)
		job := old.clone()
		rep, there := r.Replica(old.Replica)
		switch {
		case !job.Holes && !slices.Contains(r.Target, job.Destination):
			job.Cause = Clip(fmt.Sprintf("node %s is no longer in the target of %s: %s", job.Destination, job.Name,
				r.TargetReason))
			d.endRepair(job, RepairCancelled)
		case job.Replica == 0:
			if rep, ok := r.On(job.Destination); ok {
				job.Replica = rep.ID
				d.putRepair(job)
			}
		case there && rep.Lost == "":
		case !there:
			d.failRepair(job, "replica %d on %q was removed from the range", job.Replica, job.Destination)
		case job.Holes:
			d.failRepair(job, "replica %d on %q may have lost data, so it must be rebuilt: %s", rep.ID, rep.Node, rep.Lost)
		case job.Attempts >= MaxRepairAttempts:
			d.failRepair(job, "started %d times; replica %d on %q may have lost data: %s", job.Attempts, rep.ID, rep.Node,
				rep.Lost)
		default:
			d.restartRepair(job, rep)
		}
	}
}

func (d *draft) failRepair(job *RepairJob, format string, args ...any) {
	job.Cause = Clip(fmt.Sprintf(format, args...))
	d.endRepair(job, RepairFailed)
}

// restartRepair starts a job again from the first step, because the replica with the copied data was marked lost. job
// is not published yet.
func (d *draft) restartRepair(job *RepairJob, lost Replica) {
	dropped := job.DroppedSources
	job.RepairProgress, job.Replica = NewRepairProgress(), 0
	job.DroppedSources = dropped
	job.LastError = Clip(fmt.Sprintf("replica %d on %q may have lost data: %s", lost.ID, lost.Node, lost.Lost))
	job.Step = RepairQueued
	job.StepVersion++
	job.Attempts++
	d.putRepair(job)
}

// repairsOfDeleted cancels the jobs of a deleted range.
func (d *draft) repairsOfDeleted(id vtop.Range) {
	for _, old := range slices.Collect(d.s.ActiveRepairs(id)) {
		job := old.clone()
		job.Cause = "the topic was deleted"
		d.endRepair(job, RepairCancelled)
	}
}

// endRepairsTo fails the jobs to a node that will be gone.
func (d *draft) endRepairsTo(node vtop.NodeName) {
	for _, old := range slices.Collect(d.s.RepairsTo(node)) {
		d.failRepair(old.clone(), "node %q was removed from the cluster", node)
	}
}

// Clip shortens a text to MaxText bytes, the limit for commands. It also removes bytes that are not valid UTF-8,
// because commands refuse them: a character that was cut, or text from a peer.
func Clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), MaxText)], "") }
