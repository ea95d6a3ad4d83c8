package planner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// DrainNode marks a node as draining, or as active again. The Raft leader moves the leases and replicas of a draining
// node.
func (p *Planner) DrainNode(ctx context.Context, req adminapi.DrainRequest) (*adminapi.DrainResult, error) {
	n, err := lookup.NodeNamed(p.State, req.Node)
	switch {
	case err != nil:
		return nil, err
	case n.State == fsm.NodeGone && req.Cancel:
		return nil, adminapi.Errorf(adminapi.CodeConflict, "node %s was removed", n.Name).
			WithHint("start vtopd with a new name and an empty directory")
	case n.State == fsm.NodeGone || req.DryRun:
		return p.GetDrain(ctx, req.NodeRequest)
	}
	state := fsm.NodeDraining
	if req.Cancel {
		state = fsm.NodeActive
	}
	if n.State != state {
		if _, err := p.propose(ctx, &fsm.UpdateNode{Name: n.Name, State: state}); err != nil {
			return nil, lookup.Refusal(err)
		}
	}
	cancel := p.cancelRepairsTo
	if req.Cancel {
		cancel = p.stopDrain
	}
	if err := cancel(ctx, n.Name); err != nil {
		return nil, err
	}
	return p.GetDrain(ctx, req.NodeRequest)
}

// cancelRepairsTo cancels the repairs that would only give a draining node another replica to move.
func (p *Planner) cancelRepairsTo(ctx context.Context, node vtop.NodeName) error {
	ids := lookup.Convert(p.CancelledByDrain(node), func(j *fsm.RepairJob) fsm.RepairID { return j.ID })
	for some := range slices.Chunk(ids, fsm.MaxItems) {
		cmd := &fsm.CancelRepairs{IDs: some, Reason: fmt.Sprintf("%s is draining", node), At: time.Now().UnixMilli()}
		if _, err := p.propose(ctx, cmd); err != nil {
			return lookup.Refusal(err)
		}
	}
	return nil
}

// stopDrain cancels the repairs that the drain of a node started. Other repairs continue.
func (p *Planner) stopDrain(ctx context.Context, node vtop.NodeName) error {
	jobs := p.ActiveRepairs(func(j *fsm.RepairJob) bool { return j.Origin == fsm.OriginDrain && j.Replace == node })
	ids := lookup.Convert(jobs, func(j adminapi.Repair) fsm.RepairID { return fsm.RepairID(j.ID) })
	if len(ids) == 0 {
		return nil
	}
	_, err := p.propose(ctx, &fsm.CancelRepairs{IDs: ids, Reason: fmt.Sprintf("the drain of %s was cancelled", node),
		At: time.Now().UnixMilli()})
	return lookup.Refusal(err)
}

// RemoveNode refuses to remove a node that still has a lease or a voter, so a removal never destroys the last
// copy of a range (L4 in docs/internals/faults.md).
func (p *Planner) RemoveNode(ctx context.Context, req adminapi.NodeRequest) (*adminapi.RemoveResult, error) {
	n, err := lookup.NodeNamed(p.State, req.Node)
	if err != nil {
		return nil, err
	}
	name := n.Name
	removal := &fsm.RemoveNode{Name: name}
	_, err = p.trial(true).propose(ctx, removal)
	if err == nil && n.State == fsm.NodeActive && p.Alive(name) {
		return nil, adminapi.Errorf(adminapi.CodeConflict,
			"node %s is alive and active: it could receive replicas during the removal", name).
			WithHint("vtopctl node drain %s first, then stop it, then remove it", name)
	}
	if err == nil && p.RaftNeeds(name) { // the other nodes refuse a removed one, even while it votes
		return nil, adminapi.Errorf(adminapi.CodeConflict, "Raft would lose its majority without node %s", name).
			WithHint("vtopctl node drain %s moves its vote, or says what that needs", name)
	}
	if err == nil {
		_, err = p.propose(ctx, removal)
	}
	if errors.Is(err, &fsm.Refusal{Code: fsm.CodeInUse}) {
		return &adminapi.RemoveResult{Node: req.Node, Left: leftOn(p.State, name)}, nil
	}
	if err != nil {
		return nil, lookup.Refusal(err)
	}
	return &adminapi.RemoveResult{Node: req.Node, Removed: true, Left: []adminapi.Reason{}}, nil
}

// leftOn lists the leases and voters on a node. Learners do not prevent a removal: they are removed with the
// node.
func leftOn(state *fsm.State, node vtop.NodeName) []adminapi.Reason {
	out := []adminapi.Reason{}
	for r := range state.LeasesOf(node) {
		out = append(out, adminapi.Reason{Subject: state.RangeName(r.ID), Message: "its lease is here",
			Hint: fmt.Sprintf("vtopctl node drain %s", node)})
	}
	for r := range state.RangesOf(node) {
		voters := r.Voters()
		if !slices.ContainsFunc(voters, func(rep fsm.Replica) bool { return rep.Node == node }) {
			continue
		}
		which := phrase.Plural(len(voters), "its only voter", fmt.Sprintf("one of its %d voters", len(voters)))
		reason := adminapi.Reason{
			Subject: state.RangeName(r.ID), Message: which + " is here",
			Hint: fmt.Sprintf("vtopctl node drain %s; if it is dead: vtopctl repair %s --node OTHER --replace %s", node,
				state.RangeName(r.ID), node),
		}
		if len(voters) == 1 {
			reason.Message = "its only voter is here: the range would be lost"
			reason.Hint = fmt.Sprintf("vtopctl node drain %s while it is alive; or delete the topic", node)
		}
		out = append(out, reason)
	}
	return out
}

func (p *Planner) ReplaceNode(ctx context.Context, req adminapi.ReplaceRequest) (*adminapi.ReplaceResult, error) {
	p = p.trial(req.DryRun)
	node, with := vtop.NodeName(req.Node), vtop.NodeName(req.With)
	old, err := lookup.NodeNamed(p.State, req.Node)
	if err != nil {
		return nil, err
	}
	out := &adminapi.ReplaceResult{Node: string(node), With: string(with), Repairs: []adminapi.Repair{}}
	if node == with {
		out.Admitted = true
		if old.Pending == nil { // the command is a retry
			out.Repairs = p.ActiveRepairs(func(j *fsm.RepairJob) bool {
				return j.Destination == node && j.Origin == fsm.OriginReplace
			})
			if len(out.Repairs) > 0 {
				return out, nil
			}
		}
		out.LastCopies = p.LastCopies(node)
		if err := p.admit(ctx, old, req); err != nil {
			return out, err
		}
		return out, p.rebuild(ctx, node, out)
	}
	if refused := p.State.TakesNewReplica(with); refused != nil {
		return nil, repairRefusal(refused)
	}
	if out.Repairs, _, err = p.carryOut(ctx, p.takeovers(node, with)); err != nil {
		return nil, err
	}
	if old.State == fsm.NodeActive {
		// Start the repairs first, so that the drain sees them and does not move the same replicas again.
		_, err = p.propose(ctx, &fsm.UpdateNode{Name: node, State: fsm.NodeDraining})
	}
	return out, lookup.Refusal(err)
}

// admit registers the data directory that claims the name of a node.
func (p *Planner) admit(ctx context.Context, old *fsm.Node, req adminapi.ReplaceRequest) error {
	if old.Pending == nil {
		return adminapi.Errorf(adminapi.CodeConflict, "no other data directory claims the name %s", old.Name).
			WithHint("start vtopd on the new machine under that name, and look for it in vtopctl status. If it runs, it is "+
				"either admitted already, or waits for a Raft majority: start the nodes that are down. Or name another "+
				"node: vtopctl node replace %s NEW", old.Name)
	}
	if p.Alive(old.Name) { // the Raft leader decides, because the new process responds at the node's address
		return adminapi.Errorf(adminapi.CodeConflict, "node %s is still alive, with storage %s", old.Name,
			old.Storage).
			WithHint("stop it first if you want to replace it")
	}
	if copies, offline := p.LastCopiesWhileOffline(old.Name); len(offline) > 0 && !req.AcceptDataLoss {
		return adminapi.Errorf(adminapi.CodeConflict, "without %s, the registered disk of %s may have the last copy of "+
			"some records in %s", phrase.AllOf(offline), old.Name, diagnosis.DescribeCopies(copies)).
			WithHint("bring %s back first, or start %s with its old disk; otherwise add --accept-data-loss",
				phrase.AllOf(offline), old.Name)
	}
	_, err := p.propose(ctx, &fsm.AdmitPending{
		Name: old.Name, Storage: old.Pending.Storage, AcceptLoss: req.AcceptDataLoss,
		Reason: fmt.Sprintf("requested by an operator at %s", p.node.Self()), At: time.Now().UnixMilli(),
	})
	var refused *fsm.Refusal
	if errors.As(err, &refused) && refused.Code == fsm.CodeLastCopy {
		return adminapi.Errorf(adminapi.CodeConflict, "%s", refused.Message).
			WithHint("start %s with its old disk if that is still possible; otherwise add --accept-data-loss", old.Name)
	}
	return lookup.Refusal(err)
}

// rebuild starts repairs for all replicas that the node lost with its old disk. They run even if healing is
// paused, because an operator requested them.
func (p *Planner) rebuild(ctx context.Context, node vtop.NodeName, out *adminapi.ReplaceResult) (err error) {
	given := map[string]bool{} // these ranges have no majority left to copy from
	for _, c := range out.LastCopies {
		given[c.Range] = true
	}
	var requests []request
	for r := range p.State.RangesOf(node) {
		if given[p.State.RangeName(r.ID)] ||
			!slices.ContainsFunc(r.Voters(), func(rep fsm.Replica) bool { return rep.Node == node }) {
			continue
		}
		requests = append(requests, request{r: r, node: node, by: fsm.Transfer{
			Origin: fsm.OriginReplace, Reason: fmt.Sprintf("%s was admitted with another disk", node),
		}})
	}
	out.Repairs, _, err = p.carryOut(ctx, requests)
	return lookup.Refusal(err)
}

// takeovers returns the requests that move every replica from one node to another. If the other node already
// has a replica of a range, a third node is chosen.
func (p *Planner) takeovers(node, with vtop.NodeName) (out []request) {
	sites, racks := p.Sites()
	for r := range p.State.RangesOf(node) {
		has := slices.Contains(r.Target, with)
		if !slices.Contains(r.Target, node) || has && len(r.Target) > int(r.Factor) {
			continue // the drain removes this replica without a replacement
		}
		w := request{r: r, node: with, replaces: node, by: fsm.Transfer{
			Origin: fsm.OriginReplace, Reason: fmt.Sprintf("%s replaces %s", with, node),
		}}
		if has {
			home, why := placement.Home(sites, racks, r.Target, node)
			if why != "" {
				w.err = adminapi.Errorf(adminapi.CodeConflict, "%s already has a replica, and no other node can replace %s: %s",
					with, node, why).WithHint("add a node, or lower the replication factor: vtopctl topic alter --help")
			} else {
				w.node = home
				w.by.Reason = fmt.Sprintf("%s replaces %s, because %s already has a replica", home, node, with)
				sites[slices.IndexFunc(sites, func(s placement.Site) bool { return s.Name == home })].Replicas++
			}
		}
		out = append(out, w)
	}
	return out
}
