package format1

import (
	"cmp"
	"fmt"
	"slices"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The commands about repair jobs, and what happens to jobs when their range changes.

type job = pb.RepairRecord

func stepIsActive(step uint32) bool { return step >= stepQueued && step <= stepPromoting }

func activeKey(q *pb.RepairRequest) string { return rangeKey(q.Range) + q.Destination }

func newProgress() *pb.RepairProgress {
	return &pb.RepairProgress{SealedEnd: noOffset, LogEnd: noOffset, Floor: noOffset}
}

func (s *State) putRepair(j *job) {
	j.Request, j.Progress = cmp.Or(j.Request, &pb.RepairRequest{}), cmp.Or(j.Progress, newProgress())
	s.repairs.Set(j.Id, j)
	if stepIsActive(j.Step) {
		s.active.Set(activeKey(j.Request), j)
	}
}

// activeRepairs returns the active jobs of a range by destination.
func (s *State) activeRepairs(id *pb.RangeID) []*job { return withPrefix(&s.active, rangeKey(id)) }

// activeRepair returns the active job of a range on a node, or nil.
func (s *State) activeRepair(r *pb.RangeRecord, node string) *job {
	j, _ := s.active.Get(rangeKey(r.Id) + node)
	return j
}

// repairOf returns the active job that works on a replica, or nil.
func (s *State) repairOf(r *pb.RangeRecord, rep *replica) *job {
	if j := s.activeRepair(r, rep.Node); j != nil && j.Progress.ReplicaId == rep.Id {
		return j
	}
	return nil
}

func (s *State) bringsReplica(r *pb.RangeRecord, node string) bool {
	j := s.activeRepair(r, node)
	return j != nil && !j.Request.Holes
}

func (s *State) submitRepairs(c *pb.SubmitRepairs) {
	for _, q := range c.Items {
		r := s.rangeOf(q.Range)
		if r == nil || s.activeRepair(r, q.Destination) != nil || !s.canRepair(r, q) || !s.canReplace(r, q) {
			continue
		}
		topic, _ := s.topics.Get(string(r.Id.GetTopic()))
		s.cluster.LastRepair++
		j := &job{Id: s.cluster.LastRepair, Name: fmt.Sprintf("%s/%d", topic.GetName(), r.Id.GetIndex()), Request: q,
			Step: stepQueued, StepVersion: 1, Attempts: 1, Progress: newProgress(), Created: s.Index(), CreatedAt: c.At,
			UpdatedAt: c.At}
		j.Progress.ReplicaId = voterOn(r, q.Destination).GetId()
		s.putRepair(j)
	}
}

func (s *State) canRepair(r *pb.RangeRecord, q *pb.RepairRequest) bool {
	source := find(r, func(rep *replica) bool { return canVote(rep) && rep.Node != q.Destination })
	switch {
	case s.cluster.HealPaused && q.Origin == originHeal,
		q.Config != 0 && q.Config != r.ConfigVersion,
		!s.present(q.Destination, 0),
		s.node(q.Destination, 0).State == nodeDraining && !q.Holes,
		slices.ContainsFunc(q.Sources, func(node string) bool { return s.node(node, 0) == nil }),
		source == nil,
		q.Holes != (voterOn(r, q.Destination) != nil):
		return false
	}
	return s.active.Len() < maxActiveRepairs
}

func (s *State) canReplace(r *pb.RangeRecord, q *pb.RepairRequest) bool {
	if q.Replace == "" {
		return true
	}
	lostOwn := func(rep *replica) bool { return rep.Node == q.Destination && isLost(rep) }
	return slices.ContainsFunc(voters(r), onNode(q.Replace)) &&
		(q.Replace == q.Destination || !slices.ContainsFunc(voters(r), lostOwn)) &&
		!slices.ContainsFunc(s.activeRepairs(r.Id), func(j *job) bool { return j.Request.Replace == q.Replace })
}

func (s *State) updateRepairs(c *pb.UpdateRepairs) {
	if s.node(c.Node, c.Incarnation) == nil {
		return
	}
	for _, u := range c.Items {
		j, _ := s.repairs.Get(u.Id)
		if !stepIsActive(j.GetStep()) || j.Request.Destination != c.Node || !s.canUpdate(j, u) {
			continue
		}
		before := j.Progress.ReplicaId
		j.Progress, j.UpdatedAt = u.Progress, c.At
		if j.Request.Holes {
			j.Progress.ReplicaId = before
		}
		if !stepIsActive(u.Step) {
			s.endRepair(j, u.Step, j.Progress.Cause)
			continue
		}
		if u.Step < j.Step {
			j.Attempts++
		}
		if u.Step != j.Step {
			j.Step = u.Step
			j.StepVersion++
		}
		if j.Progress.ReplicaId != before {
			s.endUnneeded(s.rangeOf(j.Request.Range))
		}
	}
}

func (s *State) canUpdate(j *job, u *pb.UpdateRepairs_Item) bool {
	r, p := s.rangeOf(j.Request.Range), u.Progress
	if r == nil || p == nil || j.StepVersion != u.StepVersion {
		return false
	}
	if u.Step < j.Step && (u.Step != stepSealing || p.LastError == "" || j.Attempts >= maxRepairAttempts) {
		return false
	}
	rep := replicaOf(r, p.ReplicaId)
	if p.ReplicaId != 0 && (rep == nil || rep.Node != j.Request.Destination || isLost(rep)) {
		return false
	}
	return p.Outcome != outcomeHealthy || canVote(rep)
}

func (s *State) cancelRepairs(c *pb.CancelRepairs) {
	for _, id := range c.Ids {
		if j, _ := s.repairs.Get(id); stepIsActive(j.GetStep()) {
			j.UpdatedAt = c.At
			s.endRepair(j, stepCancelled, c.Reason)
		}
	}
}

// endRepair ends a job. Unless the job is done, its learner is removed.
func (s *State) endRepair(j *job, step uint32, cause string) {
	p := j.Progress
	j.Step, j.Ended, j.StepVersion = step, s.Index(), j.StepVersion+1
	p.Cause, p.BytesPerSecond, p.Waiting = cause, 0, ""
	if step == stepCancelled {
		p.Outcome = outcomeCancelled
	} else if step == stepFailed && p.Outcome == outcomeNone {
		p.Outcome = outcomeFailed
	}
	s.active.Delete(activeKey(j.Request))
	if s.repairs.Len()-s.active.Len() > maxEndedRepairs {
		ended := slices.DeleteFunc(s.repairs.Values(), func(j *job) bool { return stepIsActive(j.Step) })
		s.repairs.Delete(slices.MinFunc(ended, endedFirst).Id)
	}
	if step != stepDone && !j.Request.Holes {
		s.dropLearner(j.Request.Range, p.ReplicaId)
	}
}

func endedFirst(a, b *job) int { return cmp.Or(cmp.Compare(a.Ended, b.Ended), cmp.Compare(a.Id, b.Id)) }

func (s *State) endRepairsTo(node string) {
	jobs := slices.DeleteFunc(s.active.Values(), func(j *job) bool { return j.Request.Destination != node })
	for _, j := range jobs {
		s.endRepair(j, stepFailed, fmt.Sprintf(textNodeRemoved, node))
	}
}

// repairsFollow fails the jobs whose replica was removed, and restarts those whose replica is lost.
func (s *State) repairsFollow(r *pb.RangeRecord) {
	for _, j := range s.activeRepairs(r.Id) {
		id := j.Progress.ReplicaId
		rep := replicaOf(r, id)
		switch {
		case !stepIsActive(j.Step) || id == 0 || rep != nil && !isLost(rep):
		case rep == nil:
			s.endRepair(j, stepFailed, clip(fmt.Sprintf(textReplicaRemoved, id, j.Request.Destination)))
		case j.Request.Holes:
			s.endRepair(j, stepFailed, clip(fmt.Sprintf(textLostWithHoles, id, rep.Node, rep.Lost)))
		case j.Attempts >= maxRepairAttempts:
			s.endRepair(j, stepFailed, clip(fmt.Sprintf(textLostTooOften, j.Attempts, id, rep.Node, rep.Lost)))
		default:
			p := newProgress()
			p.DroppedSources, p.LastError = j.Progress.DroppedSources, clip(fmt.Sprintf(textLost, id, rep.Node, rep.Lost))
			j.Progress, j.Step, j.StepVersion, j.Attempts = p, stepQueued, j.StepVersion+1, j.Attempts+1
		}
	}
	s.endUnneeded(r)
}

// endUnneeded cancels the jobs of a range that have nothing left to do.
func (s *State) endUnneeded(r *pb.RangeRecord) {
	for _, j := range s.activeRepairs(r.Id) {
		q := j.Request
		if !stepIsActive(j.Step) || q.Holes || q.Replace == "" {
			continue
		}
		// A voter that came to the node after the job's own replica is not the one to replace.
		toReplace := slices.ContainsFunc(voters(r), func(v *replica) bool {
			return v.Node == q.Replace && (j.Progress.ReplicaId == 0 || v.Id < j.Progress.ReplicaId)
		})
		count := len(voters(r))
		switch {
		case toReplace && canVote(replicaOf(r, j.Progress.ReplicaId)) && q.Replace != q.Destination &&
			count <= len(r.Preferred):
			why := s.whyVoterStays(r, j)
			if !slices.Contains(r.Preferred, q.Replace) {
				s.takeFreePlace(r, q.Replace, false)
			}
			s.endRepair(j, stepCancelled, clip(why))
		case toReplace, voterOn(r, q.Destination) != nil, count < len(r.Preferred),
			slices.Contains(r.Preferred, q.Destination), slices.ContainsFunc(voters(r), isLost):
		default:
			s.endRepair(j, stepCancelled, clip(fmt.Sprintf(textNothingToReplace, q.Replace, count)))
		}
	}
}

func (s *State) whyVoterStays(r *pb.RangeRecord, j *job) string {
	q, count := j.Request, len(voters(r))
	why := fmt.Sprintf(textVoterStays, q.Replace, q.Destination, count-1, len(r.Preferred))
	if s.node(q.Replace, 0).GetState() == nodeDraining {
		return why + textStaysDraining
	}
	when := textStaysNow
	if count < len(r.Preferred) {
		when = fmt.Sprintf(textStaysLater, len(r.Preferred))
	}
	return fmt.Sprintf(textStaysCommand, why, when, j.Name, q.Replace)
}
