package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/repairwait"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/storage"
)

// followPause is the interval at which a learner's progress is checked.
const followPause = 250 * time.Millisecond

// catchingUp waits until the learner has all committed records.
func (t *task) catchingUp(_ context.Context, s jobState) decision {
	log, next, ok := t.replica(s)
	if !ok {
		return t.failAdoptedIfStalled(s, next)
	}
	end, durable, _ := log.Position()
	moved := end != t.read
	if moved {
		t.moved = time.Now()
	}
	t.p.LogEnd, t.p.Floor, t.p.CopiedTo, t.read = end, s.rg.Floor, end, end
	rep, _ := s.rg.Replica(s.job.Replica)
	if rep.CanVote() || durable >= s.rg.Floor && durable >= t.r.cfg.Follows(t.rng).HighWatermark {
		return to(fsm.RepairPromoting)
	}
	if moved {
		return decision{pause: followPause}
	}
	return t.failAdoptedIfStalled(s, awaitLeader(t.whyBehind(s, durable)))
}

// failAdoptedIfStalled is failIfStalled for a job that has a learner. The job does not time out while most voters of
// the range are lost. No learner can become a voter then, and the copied data may be all that an operator has left to
// recover the range from.
func (t *task) failAdoptedIfStalled(s jobState, next decision) decision {
	if s.rg.AbleVoters() <= len(s.rg.Voters())/2 {
		t.moved = time.Now()
	}
	return t.failIfStalled(next)
}

// replica finds the log of the job's replica on this node.
func (t *task) replica(s jobState) (*storage.Log, decision, bool) {
	if _, ok := s.rg.Replica(s.job.Replica); !ok {
		return nil, waiting("replica %d was removed from the range; waiting for the job to be updated", s.job.Replica), false
	}
	log := t.r.cfg.Store.Get(t.rng)
	switch {
	case log == nil || log.ReplicaID() != s.job.Replica:
		t.r.cfg.Wake(t.rng)
		return nil, awaitLeader(fmt.Sprintf("the directory of replica %d does not exist yet", s.job.Replica)), false
	case log.Err() != nil:
		return nil, waiting("replica %d on this node: %v", s.job.Replica, log.Err()), false
	}
	return log, decision{}, true
}

// whyBehind explains why the learner has not caught up.
func (t *task) whyBehind(s jobState, durable vtop.Offset) string {
	if _, why := t.leader(s); why != "" {
		return why
	}
	text := fmt.Sprintf("%s missing up to the floor",
		phrase.CountedAs(s.rg.AllGaps().Count(durable, s.rg.Floor), "record is", "records are"))
	if f := t.r.cfg.Follows(t.rng); f.Why != "" {
		text += ": " + f.Why
	}
	return text
}

// promoting waits until the leader has made the replica a voter and removed the voter that it replaces. It then ends
// the job with the position read from this node's disk (I12).
func (t *task) promoting(_ context.Context, s jobState) decision {
	rep, ok := s.rg.Replica(s.job.Replica)
	log, next, found := t.replica(s)
	if !found {
		return t.failAdoptedIfStalled(s, next)
	}
	end, durable, _ := log.Position()
	t.p.LogEnd, t.p.Floor, t.p.CopiedTo, t.p.Voter = end, s.rg.Floor, end, ok && rep.CanVote()
	if end != t.read {
		t.read = end
		if durable < s.rg.Floor {
			t.moved = time.Now()
		}
	}
	if why := t.whyNotVoter(s, rep); why != "" {
		return t.failAdoptedIfStalled(s, awaitLeader(why))
	}
	if durable < s.rg.Floor {
		return t.failAdoptedIfStalled(s, awaitLeader(t.whyBehind(s, durable)))
	}
	return t.readBack(s, log)
}

// whyNotVoter returns what the promotion is waiting for, or "" if it is complete.
func (t *task) whyNotVoter(s jobState, rep fsm.Replica) string {
	_, noLeader := t.leader(s)
	if s.rg.Lease.Holder == t.r.cfg.Self {
		noLeader = "" // this node is the leader
	}
	if !rep.CanVote() {
		for _, v := range s.rg.Voters() {
			if v.Lost != "" {
				return cmp.Or(noLeader, fmt.Sprintf("the lost voter %d on node %q must be removed first", v.ID, v.Node))
			}
		}
		return cmp.Or(noLeader, fmt.Sprintf("the leader %q has not made replica %d a voter yet", s.rg.Lease.Holder,
			rep.ID))
	}
	if s.job.Replace == "" || s.job.Holes {
		return ""
	}
	for _, v := range s.rg.Voters() {
		if v.Node != s.job.Replace || slices.Contains(s.rg.Target, v.Node) {
			continue
		}
		if t.r.cfg.Follows(t.rng).AwaitsReads {
			t.moved = time.Now()
			return fmt.Sprintf("%s: the replicas that stay verify their records before the one on node %q goes",
				repairwait.Turn, v.Node)
		}
		return cmp.Or(noLeader, fmt.Sprintf("the replaced replica %d on node %q is still a voter", v.ID, v.Node))
	}
	return ""
}

// readBack ends the job with the position of the log on this node's disk.
func (t *task) readBack(s jobState, log *storage.Log) decision {
	info := log.Info()
	t.p.LogEnd, t.p.Floor, t.p.Voter = info.End, s.rg.Floor, true
	gap, cause := t.p.Gap, t.p.Cause
	logStart := s.rg.LogStart
	if now, ok := t.r.cfg.Machine.State().Range(t.rng); ok { // the log may already have a newer log start
		logStart = now.LogStart
	}
	if missing := s.rg.AllGaps().Count(logStart, info.Start); missing > 0 {
		gap += missing
		cause = joined(cause, fmt.Sprintf("the replica begins at %d, the range at %d", info.Start, logStart))
	}
	for _, hole := range log.Holes() {
		if hole.End <= logStart {
			continue // retention is about to delete it
		}
		gap += max(s.rg.AllGaps().Count(max(hole.Base, logStart), hole.End), 1)
		cause = joined(cause, fmt.Sprintf("segment %d to %d is damaged: %s", hole.Base, hole.End, hole.Hole))
	}
	if gap > 0 {
		t.p.Gap = gap
		return decision{step: fsm.RepairDone, outcome: fsm.OutcomeGap, cause: cmp.Or(cause, "offsets are missing")}
	}
	t.p.Cause = ""
	return decision{step: fsm.RepairDone, outcome: fsm.OutcomeHealthy}
}

// joined adds a cause to the earlier ones, if there are any.
func joined(earlier, cause string) string {
	if earlier == "" {
		return cause
	}
	return earlier + "; " + cause
}
