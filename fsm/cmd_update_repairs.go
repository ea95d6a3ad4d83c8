package fsm

import "github.com/vtop-log/vtop"

// UpdateRepairs reports the progress of the repair jobs of one destination.
//
//	op            20, since level 1
//	proposed by   the destination node: when a job moves to another step, and about once a second for jobs that have
//	              made progress
//	precondition  Incarnation is the node's registered one; per item: the job is active and its destination is this
//	              node; StepVersion is the job's. Step is not lower than the job's, with one exception: a job may return
//	              to RepairSealing if LastError says why. From RepairCatchingUp on, the leader has added the replica.
//	              OutcomeHealthy is set only for a replica that is a voter in this state (I12)
//	effect        per item: Progress replaces the job's. The step version rises if the step changes, and the number of
//	              attempts rises if the job returns to an earlier step. When a job ends, its rate and Waiting are
//	              cleared. When it fails, its learner is removed, the configuration version rises, and the node that it
//	              was replacing gets its place in the target back
//	refused       CodeUnknownNode; CodeStaleIncarnation; per item: CodeUnknownRepair; CodeRepairEnded (stop working on
//	              the job); CodeStaleStep; CodeConflict (the job has another destination, or the step is lower);
//	              CodeUnknownReplica; CodeNotVoter; CodeLimit (MaxRepairAttempts)
//	a repeat      changes nothing and succeeds, unless the first one changed the step: then it is refused with
//	              CodeStaleStep or CodeRepairEnded
type UpdateRepairs struct {
	Node        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"2,keyasint,omitempty"`
	Items       []RepairUpdate   `cbor:"3,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"4,keyasint,omitempty"`
}

// RepairUpdate is one item of UpdateRepairs.
type RepairUpdate struct {
	ID RepairID `cbor:"1,keyasint,omitempty"`
	// StepVersion is the step version of the job that the destination has read.
	StepVersion uint64 `cbor:"2,keyasint,omitempty"`
	// Step is the present step of the job: RepairQueued to RepairFailed.
	Step     RepairStep     `cbor:"3,keyasint,omitempty"`
	Progress RepairProgress `cbor:"4,keyasint,omitempty"`
}

func (c *UpdateRepairs) check(s *shape) {
	s.node(c.Node)
	s.must(c.Incarnation > 0, "incarnation is 0")
	s.items(len(c.Items))
	for _, u := range c.Items {
		s.must(u.ID > 0, "repair id is 0")
		s.must(u.StepVersion > 0, "step version is 0")
		s.must(u.Step >= RepairQueued && u.Step <= RepairFailed, "repair step %d: want %d to %d", u.Step, RepairQueued,
			RepairFailed)
		s.repairProgress(u.Progress)
		s.repairEnds(u.Step, u.Progress)
	}
}

func (c *UpdateRepairs) apply(d *draft) Outcome {
	if _, refusal := d.node(c.Node, c.Incarnation); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	return eachItem(c.Items, func(u RepairUpdate) Item {
		job, refusal := d.activeRepair(u.ID)
		if refusal == nil {
			refusal = c.update(d, job, u)
		}
		item := Item{Repair: u.ID, Refusal: refusal}
		if job != nil {
			item.Range = job.Range
		}
		return item
	})
}

func (c *UpdateRepairs) update(d *draft, old *RepairJob, u RepairUpdate) *Refusal {
	if old.Destination != c.Node {
		return refusef(CodeConflict, "node %q cannot update repair %d: its destination is node %q", c.Node, u.ID,
			old.Destination)
	}
	if old.StepVersion != u.StepVersion {
		return refusef(CodeStaleStep, "repair %d is %s with step version %d, the update expects step version %d", u.ID,
			old.Step, old.StepVersion, u.StepVersion)
	}
	again := u.Step < old.Step
	if again && (u.Step != RepairSealing || u.Progress.LastError == "") {
		return refusef(CodeConflict,
			"repair %d cannot return from %s to %s: it can only return to %s, with an error that says why", u.ID, old.Step,
			u.Step, RepairSealing)
	}
	if again && old.Attempts >= MaxRepairAttempts {
		return refusef(CodeLimit, "repair %d has started %d times, at most %d", u.ID, old.Attempts, MaxRepairAttempts)
	}
	if refusal := u.fits(d, old); refusal != nil {
		return refusal
	}
	job := old.clone()
	job.RepairProgress, job.UpdatedAt = u.Progress, c.At
	if !u.Step.Active() {
		if u.Step == RepairFailed {
			d.takeBack(job)
		}
		d.endRepair(job, u.Step)
		return nil
	}
	if u.Step != old.Step {
		job.Step = u.Step
		job.StepVersion++
	}
	if again {
		job.Attempts++
	}
	d.putRepair(job)
	return nil
}

// fits refuses an update that contradicts the metadata about the replica (I12).
func (u RepairUpdate) fits(d *draft, job *RepairJob) *Refusal {
	r, refusal := d.rangeOf(job.Range)
	if refusal != nil {
		return refusal
	}
	rep, there := r.Replica(job.Replica)
	switch {
	case !there && (u.Step == RepairCatchingUp || u.Step == RepairPromoting || u.Step == RepairDone):
		return refusef(CodeUnknownReplica, "repair %d cannot be %s: %s has no replica on node %q yet", job.ID, u.Step,
			job.Name, job.Destination)
	case u.Progress.Outcome == OutcomeHealthy && !rep.CanVote():
		return refusef(CodeNotVoter, "repair %d: replica %d of %s on node %q is not a voter yet", job.ID, rep.ID, job.Name,
			job.Destination)
	}
	return nil
}
