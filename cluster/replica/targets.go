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

// learnerPause is how often a leader checks whether one of its learners can become a voter.
const learnerPause = 500 * time.Millisecond

// runTargets calls FollowTargets periodically, and more often while a range differs from its target.
func (e *Engine) runTargets() {
	for next := e.cfg.TargetInterval; e.ctx.Err() == nil; {
		if e.targetsNow.WaitAtMost(e.ctx, next) {
			_ = wait.Sleep(e.ctx, learnerPause/5) // many ranges change together
		}
		next = e.cfg.TargetInterval
		if e.FollowTargets(e.ctx) {
			next = min(next, learnerPause)
		}
	}
}

// FollowTargets moves each range that this node leads one step towards its target set of replicas. It may be called at
// any time. It reports whether any range differed from its target.
func (e *Engine) FollowTargets(ctx context.Context) (busy bool) {
	if !e.caughtUp() {
		return false
	}
	st := e.machine.State()
	var removals []removal
	for ld := range e.activeLeaderships {
		rg, ok := st.Range(ld.r)
		if !ok || rg.Lease.Epoch != ld.epoch || ctx.Err() != nil || onTarget(rg) {
			continue
		}
		busy = true
		if node, ok := awaitsLearner(st, rg); ok {
			e.changeReplica(ctx, rg, fsm.AddLearner, node, 0)
			continue
		}
		change, ok := planFor(rg, ld).Next()
		rm := removal{rg, ld, change}
		if rep, _ := rg.Replica(change.Replica); ok && rep.CanVote() && rm.mustWait() { // a lost voter is no source
			removals = append(removals, rm)
		} else if ok {
			kind := map[protocol.ChangeKind]fsm.ReplicaChange{
				protocol.AddVoter: fsm.PromoteLearner, protocol.RemoveVoter: fsm.RemoveVoter,
				protocol.RemoveLearner: fsm.RemoveLearner,
			}[change.Kind]
			e.changeReplica(ctx, rg, kind, "", change.Replica)
		}
	}
	e.removeVerified(ctx, removals)
	return busy
}

// onTarget reports whether each node of the target has a voter, and no other node has a replica.
func onTarget(rg *fsm.Range) bool {
	for _, rep := range rg.Replicas {
		if !rep.CanVote() || !slices.Contains(rg.Target, rep.Node) {
			return false
		}
	}
	return len(rg.Replicas) == len(rg.Target)
}

// awaitsLearner finds a node of the target that has copied all sealed segments and waits to be added as a learner.
func awaitsLearner(st *fsm.State, rg *fsm.Range) (vtop.NodeName, bool) {
	for job := range st.ActiveRepairs(rg.ID) {
		if job.Step == fsm.RepairAdopting && job.Replica == 0 {
			return job.Destination, true
		}
	}
	return "", false
}

// planFor converts the replicas of a range to a protocol.Plan.
func planFor(rg *fsm.Range, ld *leadership) protocol.Plan {
	plan := protocol.Plan{Self: ld.self, Target: len(rg.Target)}
	live, full := ld.live(true), ld.fullFollowers()
	for _, rep := range rg.Replicas {
		m := protocol.Member{Replica: rep.ID, InTarget: slices.Contains(rg.Target, rep.Node), Lost: rep.Lost != "",
			Live: live[rep.ID], Full: full.Has(rep.ID)}
		if rep.Role == fsm.Voter {
			plan.Voters = append(plan.Voters, m)
		} else {
			plan.Learners = append(plan.Learners, m)
		}
	}
	ld.mu.Lock()
	defer ld.mu.Unlock()
	plan.Marks, plan.HighWatermark = ld.quorum.Marks(), ld.quorum.HighWatermark()
	return plan
}

// fullFollowers returns the followers that are connected, but refuse records because their disks are full.
func (l *leadership) fullFollowers() (full protocol.Set) {
	for _, f := range *l.flows.Load() {
		f.peer.mu.Lock()
		if f.noSpace {
			full = full.With(f.replica)
		}
		f.peer.mu.Unlock()
	}
	return full
}

func (e *Engine) changeReplica(ctx context.Context, rg *fsm.Range, change fsm.ReplicaChange, node vtop.NodeName,
	id vtop.ReplicaID) {
	ctx, cancel := context.WithTimeout(ctx, proposeTime)
	defer cancel()
	added, err := e.ChangeReplicas(ctx, rg.ID, change, node, id)
	if err != nil {
		e.log.Debug("replica not changed", "range", e.name(rg.ID), "change", change, "node", node, "replica", id, "error",
			err)
		return
	}
	e.log.Info("replica changed", "range", e.name(rg.ID), "change", change, "node", node, "replica", max(id, added),
		"target", rg.Target)
	_ = e.ReportFloors(ctx) // the next change needs a report that the new voters have caught up
}
