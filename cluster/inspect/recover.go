package inspect

import (
	"context"
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// prefixTimeout leaves time for the proposal. A node may have to read its unsealed segments.
const prefixTimeout = changeTimeout * 3 / 4

func (a *Admin) recoverRange(p *planner.Planner, ctx context.Context,
	req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
	p.AskPrefix = func(ctx context.Context, rep fsm.Replica) (*adminapi.LocalPrefix, error) {
		ctx, cancel := context.WithTimeout(ctx, prefixTimeout)
		defer cancel()
		return callNode(ctx, a, rep.Node, adminapi.GetLocalPrefix, whenReady(a, localPrefix),
			adminapi.LocalPrefixRequest{RangeRequest: req.RangeRequest, ReplicaID: int64(rep.ID)})
	}
	return p.RecoverRange(ctx, req)
}

// localPrefix answers with CodeConflict if the replica has no usable files. CodeNotFound is left to earlier releases.
func localPrefix(ctx context.Context, n *cluster.Node, req adminapi.LocalPrefixRequest) (*adminapi.LocalPrefix, error) {
	var p remains.Prefix
	_, r, err := lookup.RangeNamed(n.State(), req.RangeRequest)
	if err == nil {
		p, err = inside.Of(n.Engine()).Prefix(ctx, r.ID, vtop.ReplicaID(req.ReplicaID))
	}
	if errors.Is(err, vtop.ErrReplicaLost) {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
	} else if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%v", err)
	}
	out := &adminapi.LocalPrefix{End: int64(p.End), LastEpoch: int32(p.LastEpoch), Reached: int64(p.Reached),
		Synced: int64(p.Synced), Bounded: p.Bounded, HasMore: p.HasMore, ForgetsProducers: p.ForgetsProducers}
	for _, hole := range p.Holes {
		out.Holes = append(out.Holes, adminapi.OffsetSpan{From: int64(hole.From), To: int64(hole.To)})
	}
	return out, nil
}
