package planner

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *Planner) RecoverRange(ctx context.Context, req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
	_, r, err := lookup.RangeNamed(p.State, req.RangeRequest)
	if err != nil {
		return nil, err
	}
	if req.Empty {
		return p.startEmpty(ctx, r, req)
	}
	rep, err := p.kept(r, vtop.NodeName(req.From))
	if err != nil {
		return nil, err
	}
	plan, to, err := p.recoverPlan(ctx, r, rep)
	if err == nil && !req.DryRun {
		err = p.mayRecover(r, rep)
	}
	if err != nil {
		return nil, err
	}
	return p.carryOutPlan(ctx, req, plan, fsm.RecoverRange{
		Range: r.ID, Keep: rep.ID, Epoch: r.LastEpoch, From: vtop.Offset(plan.KeepEnd), To: to,
		Reason: fmt.Sprintf("an operator at %s accepted the loss", p.node.Self()),
	})
}

// carryOutPlan proposes a recovery under the configuration version of the plan that the operator has seen.
func (p *Planner) carryOutPlan(ctx context.Context, req adminapi.RecoverRequest, plan *adminapi.RecoverPlan,
	cmd fsm.RecoverRange) (*adminapi.RecoverPlan, error) {
	cmd.Config, cmd.At = cmp.Or(req.ConfigVersion, plan.ConfigVersion), time.Now().UnixMilli()
	for t := range p.State.OpenTransactionsOn(cmd.Range) {
		plan.Transactions = append(plan.Transactions, t.ID)
	}
	if ids, _ := p.State.TransactionCount(); ids > 0 && len(plan.Lost) > 0 {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: plan.Range,
			Message: "a committed transaction whose marker is lost counts as aborted here, and as committed in other ranges",
			Hint:    "restart the transactional producers of this range, and compare it with their other ranges"})
	}
	if _, err := p.trial(req.DryRun).propose(ctx, &cmd); err != nil {
		return nil, lookup.Refusal(err)
	}
	if !req.DryRun {
		plan.Applied, plan.Epoch = true, int32(cmd.Epoch)+1 // the epoch of the next grant
	}
	return plan, nil
}

// startEmpty restarts a range with an empty replica after all of its replicas were lost.
func (p *Planner) startEmpty(ctx context.Context, r *fsm.Range,
	req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
	name := p.State.RangeName(r.ID)
	for _, rep := range r.Replicas {
		if rep.Lost == "" {
			return nil, adminapi.Errorf(adminapi.CodeConflict,
				"replica %d of %s on %s is not known to be lost: its records may be recoverable", rep.ID, name, rep.Node).
				WithHint("start %s, then run vtopctl range recover %s --from %s; if its disk is permanently lost, start "+
					"it with an empty one", rep.Node, name, rep.Node)
		}
	}
	to := max(r.Floor, r.LogEnd)
	if r.Tiered() { // only a gap tells readers that the new log lacks the markers of the tier's open spans
		to = max(to, r.LogStart+1)
	}
	plan := &adminapi.RecoverPlan{
		Range: name, From: req.From, ConfigVersion: r.ConfigVersion, Floor: int64(r.Floor), LogStart: int64(to),
		KeepEnd: int64(to),
		Lost:    []adminapi.LostOffsets{{From: int64(r.LogStart), To: int64(to), Promised: true}},
		Voters:  []adminapi.RecoverVoter{}, Warnings: []adminapi.Reason{},
	}
	if r.Tiered() {
		plan.LogStart = int64(r.Start())
	}
	for _, v := range r.Voters() {
		plan.Voters = append(plan.Voters,
			adminapi.RecoverVoter{Node: string(v.Node), ReplicaID: uint64(v.ID), State: "unknown", LogEnd: adminapi.Unknown,
				Reason: v.Lost})
	}
	return p.carryOutPlan(ctx, req, plan, fsm.RecoverRange{
		Range: r.ID, Empty: vtop.NodeName(req.From), Epoch: r.LastEpoch, To: to,
		Reason: fmt.Sprintf("an operator at %s gave up its records", p.node.Self()),
	})
}

// kept returns the replica to recover from. It fails if that replica is unsuitable, or if the range still has a
// majority.
func (p *Planner) kept(r *fsm.Range, from vtop.NodeName) (fsm.Replica, error) {
	name := p.State.RangeName(r.ID)
	rep, ok := lookup.ReplicaOn(r, from) // a lost replica qualifies too: its files may still exist
	if !ok {
		return rep, adminapi.Errorf(adminapi.CodeNotFound, "node %s has no replica of %s", from, name).
			WithHint("vtopctl lease show %s lists them", name)
	}
	if rep.Role != fsm.Voter {
		return rep, adminapi.Errorf(adminapi.CodeConflict,
			"replica %d of %s on %s is a learner, so its log may be incomplete", rep.ID, name, from).
			WithHint("choose a node that has a voter")
	}
	voters, fit := r.Voters(), 0
	for _, v := range voters {
		if v.CanVote() && p.OwnReport(r, v) != nil {
			fit++
		}
	}
	if fit >= len(voters)/2+1 {
		return rep, adminapi.Errorf(adminapi.CodeConflict,
			"%d of the %d voters of %s are alive and healthy: the range still has a majority", fit, len(voters), name).
			WithHint("there is nothing to recover; vtopctl lease show %s shows why it is not serving, and vtopctl "+
				"repair restores replicas", name)
	}
	return rep, nil
}

// mayRecover checks that the last holder has stopped serving. A holder that is cut off stops when its lease
// expires.
func (p *Planner) mayRecover(r *fsm.Range, rep fsm.Replica) error {
	holder := r.Lease.Holder
	if holder == "" || holder == rep.Node {
		return nil
	}
	if !r.Started && p.Alive(holder) {
		return nil // it has not served in its epoch, and cannot start without a majority
	}
	v, judged := p.Verdict(holder)
	if limit := p.node.LeaseTime(); !judged || time.Duration(v.SilentMS)*time.Millisecond < limit {
		return adminapi.Errorf(adminapi.CodeConflict,
			"%s holds the lease of %s, and is not known to have been silent for the lease time (%s)", holder,
			p.State.RangeName(r.ID), limit).
			WithHint("wait for %s, then try again: until then it may still serve reads", limit)
	}
	return nil
}

// noLogEnd explains why a replica cannot be the source of a recovery.
func (p *Planner) noLogEnd(name string, rep fsm.Replica, cause error) error {
	err := adminapi.Errorf(adminapi.CodeUnavailable, "cannot get the log end of replica %d of %s on %s: %v", rep.ID, name,
		rep.Node, cause)
	if rep.Lost == "" || !p.Alive(rep.Node) {
		return err.WithHint("start vtopd on %s: its log end determines which records are lost", rep.Node)
	}
	return err.WithHint("the replica is lost. If its directory was missing at the start, put it back and restart %s. "+
		"If no replica works, save their records with vtopctl segment export, including any in store/aside/write-journal, "+
		"recover with --empty, and write them again with vtopctl topic produce", rep.Node)
}

// recoverPlan determines which offsets are kept and which are lost. to is above every offset that any replica
// is known to have had.
func (p *Planner) recoverPlan(ctx context.Context, r *fsm.Range,
	rep fsm.Replica) (plan *adminapi.RecoverPlan, to vtop.Offset, err error) {
	name := p.State.RangeName(r.ID)
	plan = &adminapi.RecoverPlan{
		Range: name, From: string(rep.Node), ReplicaID: uint64(rep.ID), ConfigVersion: r.ConfigVersion, Floor: int64(r.Floor),
		LogStart: int64(r.Start()),
		Lost:     []adminapi.LostOffsets{}, Voters: []adminapi.RecoverVoter{}, Warnings: []adminapi.Reason{},
	}
	end, last, err := p.node.LogEnd(ctx, rep.Node, r.ID, rep.ID)
	if err != nil {
		return nil, 0, p.noLogEnd(name, rep, err)
	}
	end = r.ProvenEnd(end, last)
	plan.KeepEnd = int64(end)
	to = max(end, r.Floor, r.LogEnd)
	if rep.Lost != "" {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{
			Subject: plan.From, Message: "its replica counts as lost and may lack records that it once had: " + rep.Lost,
			Hint: "compare the log ends, and choose the replica with the most records",
		})
	}
	for _, v := range r.Voters() {
		to = max(to, p.recoverVoter(ctx, r, v, plan, end))
	}
	if voters := len(r.Voters()); voters-r.AbleVoters() > voters/2 {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{
			Subject: name,
			Message: fmt.Sprintf("the lost voters were a majority, and may have acknowledged records from offset %d on", to),
			Hint:    "the metadata lags behind the last writes, so it cannot list them; check with the producers",
		})
	}
	if end < r.Floor {
		plan.Lost = append(plan.Lost, adminapi.LostOffsets{From: int64(end), To: int64(r.Floor), Promised: true})
	}
	if from := max(end, r.Floor); from < to {
		plan.Lost = append(plan.Lost, adminapi.LostOffsets{From: int64(from), To: int64(to)})
	}
	return plan, to, nil
}

// recoverVoter adds one voter to the plan and returns its log end. Missing information becomes a warning.
func (p *Planner) recoverVoter(ctx context.Context, r *fsm.Range, v fsm.Replica, plan *adminapi.RecoverPlan,
	kept vtop.Offset) vtop.Offset {
	out := adminapi.RecoverVoter{Node: string(v.Node), ReplicaID: uint64(v.ID), Alive: p.OwnReport(r, v) != nil,
		State: "unknown", LogEnd: adminapi.Unknown, Reason: v.Lost}
	warn := func(message, hint string) {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: string(v.Node), Message: message, Hint: hint})
	}
	end, last, err := vtop.Offset(0), vtop.Epoch(0), error(nil)
	switch {
	case v.Lost != "":
		out.State = "lost"
		if p.Locals[v.Node] == nil {
			break
		}
		out.Alive = true
		if end, last, err = p.node.LogEnd(ctx, v.Node, r.ID, v.ID); err == nil { // its files still exist
			end = r.ProvenEnd(end, last)
			out.LogEnd = int64(end)
		}
	case !out.Alive:
		out.Reason = "it does not respond"
		warn("it does not respond, and may have records that no other replica has",
			"if its disk may still be usable, start that node instead")
	default:
		out.State = p.OwnReport(r, v).Role
		if end, last, err = p.node.LogEnd(ctx, v.Node, r.ID, v.ID); err != nil {
			out.Reason = err.Error()
			warn("its log end is unknown: "+err.Error(), "ask again")
			break
		}
		end = r.ProvenEnd(end, last)
		out.LogEnd = int64(end)
		if hole := p.Damage(v.Node, r); hole != "" { // the damage is below the log end, so the offsets do not show it
			out.State, out.Reason = "damaged", hole
			warn("a sealed segment is damaged and cannot be read: "+hole,
				"only a healthy voter can restore those records, and the recovery removes the other voters")
		}
	}
	if end > kept {
		warn(fmt.Sprintf("it has %d more offsets than %s", end-kept, plan.From), fmt.Sprintf("--from %s loses less", v.Node))
	}
	plan.Voters = append(plan.Voters, out)
	return end
}
