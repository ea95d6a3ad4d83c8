package fsm

import (
	"fmt"
	"slices"
)

// CancelRepairs cancels repair jobs, at any step.
//
//	op            21, since level 1
//	proposed by   any node for an operator; the Raft leader for jobs that are no longer needed
//	precondition  per item: the job is active
//	effect        per item: the job is cancelled, with Reason as its cause. The learner that was created for it is
//	              removed, and the configuration version rises; a replica that has become a voter stays. In the target,
//	              the node that the job was replacing gets its place back. If the replication factor was raised for this
//	              replica, it is lowered again
//	refused       per item: CodeUnknownRepair; CodeRepairEnded if it has ended without being cancelled
//	a repeat      changes nothing and succeeds
type CancelRepairs struct {
	IDs []RepairID `cbor:"1,keyasint,omitempty"`
	// Reason is required. It is displayed to operators.
	Reason string `cbor:"2,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"3,keyasint,omitempty"`
}

func (c *CancelRepairs) check(s *shape) {
	s.items(len(c.IDs))
	for _, id := range c.IDs {
		s.must(id > 0, "repair id is 0")
	}
	s.must(c.Reason != "", "reason is empty")
	s.text("reason", c.Reason)
}

func (c *CancelRepairs) apply(d *draft) Outcome {
	return eachItem(c.IDs, func(id RepairID) Item {
		item := Item{Repair: id}
		if job, ok := d.s.Repair(id); ok {
			item.Range = job.Range
			if job.Step == RepairCancelled {
				return item
			}
		}
		job, refusal := d.activeRepair(id)
		if refusal != nil {
			item.Refusal = refusal
			return item
		}
		job = job.clone()
		job.Cause, job.UpdatedAt = c.Reason, c.At
		d.takeBack(job)
		d.endRepair(job, RepairCancelled)
		return item
	})
}

// takeBack undoes the job's change to the target of its range. It does nothing if the target has changed since, or if
// the destination already votes.
func (d *draft) takeBack(job *RepairJob) {
	old, ok := d.s.Range(job.Range)
	if !ok || job.Holes || job.Replace == job.Destination {
		return
	}
	at := slices.Index(old.Target, job.Destination)
	if _, votes := old.VoterOn(job.Destination); votes || at < 0 {
		return
	}
	r := old.clone()
	r.Target, r.TargetReason = slices.Clone(old.Target), Clip(fmt.Sprintf("repair %d ended: %s", job.ID, job.Cause))
	if _, there := old.On(job.Replace); there && !slices.Contains(old.Target, job.Replace) {
		r.Target[at] = job.Replace
		d.putRange(r)
		return
	}
	if len(r.Target) == 1 {
		return
	}
	r.Target = slices.Delete(r.Target, at, at+1)
	if job.RaisedFactor {
		r.Factor = max(r.Factor-1, 1)
	}
	d.putRange(r)
}
