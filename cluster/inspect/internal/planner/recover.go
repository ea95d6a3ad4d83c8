package planner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *Planner) RecoverRange(ctx context.Context, req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
	_, r, err := lookup.RangeNamed(p.State, req.RangeRequest)
	if err != nil {
		return nil, err
	}
	all := p.measure(ctx, r, vtop.NodeName(req.From))
	if req.Empty {
		return p.startEmpty(ctx, r, all, req)
	}
	kept, err := p.kept(r, all, vtop.NodeName(req.From))
	if err == nil && !req.DryRun {
		err = p.mayRecover(r, kept.Replica)
	}
	if err != nil {
		return nil, err
	}
	_, reached := all.bounds(r)
	return p.carryOutPlan(ctx, req, p.recoverPlan(r, all, kept), fsm.RecoverRange{
		Range: r.ID, Keep: kept.ID, Epoch: r.LastEpoch, From: kept.end(), To: reached,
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
func (p *Planner) startEmpty(ctx context.Context, r *fsm.Range, all measurements,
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
	if from := vtop.NodeName(req.From); p.Drained(from) {
		return nil, repairRefusal(p.State.TakesNewReplica(from))
	}
	_, to := all.bounds(r)
	if r.Tiered() { // only a gap tells readers that the new log lacks the markers of the tier's open spans
		to = max(to, r.LogStart+1)
	}
	plan := &adminapi.RecoverPlan{
		Range: name, From: req.From, ConfigVersion: r.ConfigVersion, Floor: int64(r.Floor), LogStart: int64(to),
		KeepEnd: int64(to), Gap: p.leavesGap(r),
		Lost:   []adminapi.LostOffsets{{From: int64(r.LogStart), To: int64(to), Promised: true}},
		Voters: []adminapi.RecoverVoter{}, Warnings: []adminapi.Reason{},
	}
	if lost := lostBetween(r, r.LogStart, to, true); len(lost) > 0 {
		plan.Lost = lost
	}
	if r.Tiered() {
		plan.LogStart = int64(r.Start())
	}
	for _, m := range all {
		plan.Voters = append(plan.Voters, p.describeVoter(r, m))
		if message, hint := p.whyUnmeasured(m); message != "" {
			plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: string(m.Node), Message: message, Hint: hint})
		}
	}
	if best, _ := all.longest(r, vtop.NodeName(req.From)); best.readable(r) > 0 {
		plan.Longest = string(best.Node)
		plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: plan.Longest,
			Message: fmt.Sprintf("it still has %d of the offsets that --empty gives up", best.readable(r)),
			Hint:    fmt.Sprintf("--from %s without --empty keeps them", best.Node)})
	}
	return p.carryOutPlan(ctx, req, plan, fsm.RecoverRange{
		Range: r.ID, Empty: vtop.NodeName(req.From), Epoch: r.LastEpoch, To: to,
		Reason: fmt.Sprintf("an operator at %s gave up its records", p.node.Self()),
	})
}

// kept returns the replica to recover from, which is the longest if no node is named. It fails if that replica is
// unsuitable, or if the range still has a majority.
func (p *Planner) kept(r *fsm.Range, all measurements, from vtop.NodeName) (kept measured, _ error) {
	name := p.State.RangeName(r.ID)
	if i := slices.IndexFunc(all, func(m measured) bool { return m.Node == from && m.Lost == "" }); i >= 0 {
		kept = all[i]
	} else if i := slices.IndexFunc(all, func(m measured) bool { return m.Node == from }); i >= 0 {
		kept = all[i] // a lost replica qualifies too: its files may still exist
	}
	switch rep, listed := lookup.ReplicaOn(r, from); {
	case from != "" && !listed:
		return kept, adminapi.Errorf(adminapi.CodeNotFound, "node %s has no replica of %s", from, name).
			WithHint("vtopctl lease show %s lists them", name)
	case listed && rep.Role != fsm.Voter && kept.prefix == nil:
		return kept, adminapi.Errorf(adminapi.CodeConflict,
			"replica %d of %s on %s is a learner, so its log may be incomplete", rep.ID, name, from).
			WithHint("choose a node that has a voter")
	}
	if err := p.hasMajority(r, all); err != nil {
		return kept, err
	}
	if from != "" && kept.prefix == nil {
		return kept, p.noLogEnd(r, all, kept)
	} else if from != "" {
		return kept, nil
	}
	kept, ok := all.longest(r, "")
	if !ok {
		return kept, adminapi.Errorf(adminapi.CodeUnavailable, "no running node has a usable replica of %s", name).
			WithHint("%s", p.withoutReplica(all))
	}
	return kept, nil
}

// hasMajority returns an error if the range needs no recovery. A log that contradicts the epoch table does not vote.
func (p *Planner) hasMajority(r *fsm.Range, all measurements) error {
	fit := 0
	for _, m := range all {
		if m.CanVote() && p.OwnReport(r, m.Replica) != nil && (m.prefix == nil || m.prefix.Reached == m.prefix.End) {
			fit++
		}
	}
	if fit <= len(all)/2 {
		return nil
	}
	name := p.State.RangeName(r.ID)
	return adminapi.Errorf(adminapi.CodeConflict,
		"%d of the %s of %s %s alive and healthy: the range still has a majority", fit, phrase.Counted(len(all), "voter"),
		name, phrase.Plural(fit, "is", "are")).
		WithHint("there is nothing to recover; vtopctl lease show %s shows why it is not serving, and vtopctl "+
			"repair restores replicas", name)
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
func (p *Planner) noLogEnd(r *fsm.Range, all measurements, m measured) error {
	err := adminapi.Errorf(adminapi.CodeUnavailable, "cannot get the log end of replica %d of %s on %s: %v", m.ID,
		p.State.RangeName(r.ID), m.Node, m.err)
	if m.Lost == "" || !p.Alive(m.Node) {
		return err.WithHint("start vtopd on %s: its log end determines which records are lost", m.Node)
	}
	if message, hint := p.whyUnmeasured(m); message != "" {
		return err.WithHint("%s: %s; %s", m.Node, message, hint)
	}
	if best, ok := all.longest(r, ""); ok {
		return err.WithHint("the replica is lost. Put its files back, or use --from %s, which has the longest log", best.Node)
	}
	return err.WithHint("the replica is lost; %s", p.withoutReplica(all))
}

// withoutReplica is the hint if no usable replica was found. It names --empty only if no running node may have one.
func (p *Planner) withoutReplica(all measurements) string {
	first := "put the files back"
	for _, m := range all {
		if message, hint := p.whyUnmeasured(m); message != "" && p.Locals[m.Node] != nil {
			return fmt.Sprintf("%s: %s; %s", m.Node, message, hint)
		} else if message != "" {
			first = "start " + string(m.Node) + ", or " + first
		}
	}
	return "if you can, " + first + ". Otherwise save the records in store/aside/write-journal with vtopctl segment " +
		"export, and recover with --from NODE --empty"
}
