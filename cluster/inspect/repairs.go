package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

var _ planner.Node = (*cluster.Node)(nil)

// changeTimeout limits a request that changes the metadata.
const changeTimeout = 20 * time.Second

// listRepairs lists the repairs, newest first. They come from the metadata, so every node returns the same
// list.
func listRepairs(_ context.Context, n *cluster.Node, req adminapi.RepairsRequest) ([]adminapi.Repair, error) {
	out := []adminapi.Repair{}
	for j := range n.State().Repairs() {
		if req.All || j.Active() {
			out = append(out, survey.DescribeRepair(j, n.Alive))
		}
	}
	slices.Reverse(out)
	return out, nil
}

func getRepair(_ context.Context, n *cluster.Node, req adminapi.RepairID) (*adminapi.Repair, error) {
	j, ok := n.State().Repair(fsm.RepairID(req.ID))
	if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound,
			"repair %d not found; only the last %d finished repairs are kept", req.ID, fsm.MaxEndedRepairs).
			WithHint("vtopctl repair list --all shows them")
	}
	out := survey.DescribeRepair(j, n.Alive)
	return &out, nil
}

func cancelRepair(ctx context.Context, n *cluster.Node, req adminapi.RepairID) (*adminapi.Repair, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	out, err := n.Propose(ctx, &fsm.CancelRepairs{IDs: []fsm.RepairID{fsm.RepairID(req.ID)},
		Reason: fmt.Sprintf("cancelled by an operator at %s", n.Self()), At: time.Now().UnixMilli()})
	if err != nil {
		return nil, lookup.Refusal(err)
	}
	for _, item := range out.Items {
		var r *fsm.Refusal
		if err := item.Err(); errors.As(err, &r) && r.Code != fsm.CodeRepairEnded {
			return nil, lookup.Refusal(err)
		}
	}
	return getRepair(ctx, n, req)
}

// settleTime limits how long a request for repairs waits until the state of the replicas is clear. settlePause is the
// time between its surveys.
const (
	settleTime  = 10 * time.Second
	settlePause = 250 * time.Millisecond
)

// submitRepairs first waits for a node that has just started. Its replicas would otherwise be refused as unusable, or
// skipped although they are about to be marked lost. The node then checks its voters, so that none is called healthy
// only because its damage is unknown.
func (a *Admin) submitRepairs(ctx context.Context, n *cluster.Node,
	req adminapi.RepairRequest) ([]adminapi.Repair, error) {
	if !req.All {
		if err := checkRangeGiven(ctx, n.State(), req.Topic, ""); err != nil {
			return nil, err
		}
	}
	local, giveUp := adminapi.LocalRequest{Topics: ofTopic(req)}, time.Now().Add(settleTime)
	settled := func() *planner.Planner {
		p := a.plan(ctx, n, local)
		for !p.Settled(req) && time.Now().Before(giveUp) && wait.Sleep(ctx, settlePause) == nil {
			p = a.plan(ctx, n, local)
		}
		return p
	}
	p, dest := settled(), vtop.NodeName(req.Destination)
	usable := slices.DeleteFunc(p.Voted(req), func(r *fsm.Range) bool { return p.WhyUnusable(dest, r) != "" })
	if len(usable) > 0 {
		left := time.Until(giveUp)
		unfinished := verifyVoters(ctx, n.NewAsker(), dest, usable, func(id vtop.Range) bool {
			r, ok := n.State().Range(id)
			if ok {
				_, ok = r.VoterOn(dest)
			}
			return ok
		})
		giveUp = time.Now().Add(left)
		p = settled()
		p.Unverified = unfinished
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	return p.SubmitRepairs(ctx, req)
}

func seal(ctx context.Context, n planner.Node, req adminapi.SealRequest) (*adminapi.SealResult, error) {
	_, r, err := lookup.RangeNamed(n.State(), req.RangeRequest)
	if err != nil {
		return nil, err
	}
	name := n.State().RangeName(r.ID)
	if !r.EverStarted() {
		return nil, planner.NeverWritten(name)
	}
	leader, epoch, resp, err := n.SealTail(ctx, r.ID, vtop.Epoch(req.Epoch))
	if err != nil {
		return nil, sealRefusal(err, name)
	}
	return &adminapi.SealResult{
		Range: name, Leader: string(leader), Epoch: int32(epoch), SealedEnd: resp.GetSealedEnd(),
		RecordsSealed: resp.GetRecordsSealed(), Segments: len(resp.GetSnapshot().GetSegments()),
	}, nil
}

// sealRefusal converts the leader's error into an API error with a hint.
func sealRefusal(err error, name string) error {
	var behind *transport.NotCommittedError
	switch {
	case errors.As(err, &behind):
		return adminapi.Errorf(adminapi.CodeNotCommitted, "%v", err).
			WithHint("nothing is lost: seal again; vtopctl lease show %s shows which voter is behind", name)
	case errors.Is(err, transport.ErrNotCommitted):
		return adminapi.Errorf(adminapi.CodeNotCommitted, "%v", err).WithHint("nothing is lost: seal again")
	case errors.Is(err, transport.ErrNeverWritten):
		return planner.NeverWritten(name)
	case errors.Is(err, vtop.ErrFenced):
		return adminapi.Errorf(adminapi.CodeFenced, "%v", err).
			WithHint("nothing was changed: vtopctl lease show %s shows the current epoch; seal again with that "+
				"epoch, or without --epoch", name)
	case errors.Is(err, transport.ErrNotAllowed):
		return notAllowed(err)
	case errors.Is(err, vtop.ErrNotLeader):
		return adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).
			WithHint("vtopctl lease show %s shows the leader; seal again", name)
	case errors.Is(err, transport.ErrUnimplemented):
		return adminapi.Errorf(adminapi.CodeUnavailable, "this vtopd does not support seal").
			WithHint("upgrade the node, or use another one")
	}
	return lookup.Refusal(err)
}

func notAllowed(err error) error {
	return adminapi.Errorf(adminapi.CodeNotAllowed, "%v", err).
		WithHint("only nodes on the transfer allowlist may seal and copy: by default those that are registered and not " +
			"removed")
}

// prefixTimeout leaves time for the proposal. A node may have to read its unsealed segments.
const prefixTimeout = changeTimeout * 3 / 4

func (a *Admin) recoverRange(p *planner.Planner, ctx context.Context,
	req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
	p.AskPrefix = func(ctx context.Context, rep fsm.Replica) (*nodeapi.LocalPrefix, error) {
		ctx, cancel := context.WithTimeout(ctx, prefixTimeout)
		defer cancel()
		return callNode(ctx, a, rep.Node, nodeapi.GetLocalPrefix, whenReady(a, localPrefix),
			nodeapi.LocalPrefixRequest{RangeRequest: req.RangeRequest, ReplicaID: int64(rep.ID)})
	}
	return p.RecoverRange(ctx, req)
}

// localPrefix answers with CodeConflict if the replica has no usable files. CodeNotFound is left to earlier releases.
func localPrefix(ctx context.Context, n *cluster.Node, req nodeapi.LocalPrefixRequest) (*nodeapi.LocalPrefix, error) {
	var p remains.Prefix
	_, r, err := lookup.RangeNamed(n.State(), req.RangeRequest)
	if err == nil {
		p, err = n.Engine().Prefix(ctx, r.ID, vtop.ReplicaID(req.ReplicaID))
	}
	if errors.Is(err, vtop.ErrReplicaLost) {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
	} else if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%v", err)
	}
	out := &nodeapi.LocalPrefix{End: int64(p.End), LastEpoch: int32(p.LastEpoch), Reached: int64(p.Reached),
		Synced: int64(p.Synced), Bounded: p.Bounded, HasMore: p.HasMore, ForgetsProducers: p.ForgetsProducers}
	for _, hole := range p.Holes {
		out.Holes = append(out.Holes, adminapi.OffsetSpan{From: int64(hole.From), To: int64(hole.To)})
	}
	return out, nil
}
