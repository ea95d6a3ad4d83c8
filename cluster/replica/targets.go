package replica

import (
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// learnerPause is how often a leader that feeds learners looks whether one of them can become a voter.
const learnerPause = 500 * time.Millisecond

// runTargets looks now and then whether ranges have the replicas that their targets name, and more often while there
// are learners.
func (e *Engine) runTargets() {
	if e.cfg.TargetInterval < 0 {
		return
	}
	timer := time.NewTimer(e.cfg.TargetInterval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-e.targetsNow:
			if wait.Sleep(e.ctx, learnerPause/5) != nil { // many ranges change together
				return
			}
		case <-e.ctx.Done():
			return
		}
		next := e.cfg.TargetInterval
		if e.FollowTargets(e.ctx) {
			next = min(next, learnerPause)
		}
		timer.Reset(next)
	}
}

// FollowTargets takes one step in each range that this node leads, from the replicas that it has to those that its
// target names. It may be called at any time and does nothing where they agree. It reports whether there is a range
// where they don't.
func (e *Engine) FollowTargets(ctx context.Context) (busy bool) {
	if !e.caughtUp() {
		return false
	}
	st := e.machine.State()
	for _, s := range e.slots.all() {
		ld := s.leading.Load()
		rg, ok := st.Range(s.r)
		if ld == nil || !ok || rg.Lease.Epoch != ld.epoch || ctx.Err() != nil || onTarget(rg) {
			continue
		}
		busy = true
		if node, ok := awaitsLearner(st, rg); ok {
			e.changeReplica(ctx, rg, fsm.AddLearner, node, 0)
			continue
		}
		if change, ok := planFor(rg, ld).Next(); ok {
			kind := map[protocol.ChangeKind]fsm.ReplicaChange{
				protocol.AddVoter: fsm.PromoteLearner, protocol.RemoveVoter: fsm.RemoveVoter,
				protocol.RemoveLearner: fsm.RemoveLearner,
			}[change.Kind]
			e.changeReplica(ctx, rg, kind, "", change.Replica)
		}
	}
	return busy
}

// onTarget reports whether the nodes of the target have a voter each, and no other node has a replica.
func onTarget(rg *fsm.Range) bool {
	for _, rep := range rg.Replicas {
		if !rep.CanVote() || !slices.Contains(rg.Target, rep.Node) {
			return false
		}
	}
	return len(rg.Replicas) == len(rg.Target)
}

// awaitsLearner finds a node of the target that has received all sealed segments, and that needs a replica to put them
// in.
func awaitsLearner(st *fsm.State, rg *fsm.Range) (vtop.NodeName, bool) {
	for job := range st.ActiveRepairs(rg.ID) {
		if job.Step == fsm.RepairAdopting && job.Replica == 0 {
			return job.Destination, true
		}
	}
	return "", false
}

// planFor describes the replicas of a range to the protocol.
func planFor(rg *fsm.Range, ld *leadership) protocol.Plan {
	plan := protocol.Plan{Self: ld.self, Target: len(rg.Target)}
	live := ld.live(true)
	for _, rep := range rg.Replicas {
		m := protocol.Member{Replica: rep.ID, InTarget: slices.Contains(rg.Target, rep.Node), Lost: rep.Lost != "",
			Live: live[rep.ID]}
		if rep.Role == fsm.Voter {
			plan.Voters = append(plan.Voters, m)
		} else {
			plan.Learners = append(plan.Learners, m)
		}
	}
	ld.mu.Lock()
	defer ld.mu.Unlock()
	plan.Marks, plan.HighWatermark = ld.book.Marks(), ld.book.HighWatermark()
	return plan
}

func (e *Engine) changeReplica(ctx context.Context, rg *fsm.Range, change fsm.ReplicaChange, node vtop.NodeName,
	id vtop.ReplicaID) {
	ctx, cancel := context.WithTimeout(ctx, dutyTime)
	defer cancel()
	added, err := e.ChangeReplicas(ctx, rg.ID, change, node, id)
	if err != nil {
		e.log.Debug("replica not changed", "range", e.name(rg.ID), "change", change, "node", node, "replica", id, "error",
			err)
		return
	}
	e.log.Info("replica changed", "range", e.name(rg.ID), "change", change, "node", node, "replica", max(id, added),
		"target", rg.Target)
	_ = e.ReportFloors(ctx) // the next change waits for the quorum position of this one
}
