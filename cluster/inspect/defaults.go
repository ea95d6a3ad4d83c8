package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func listDefaults(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Setting, error) {
	return diagnosis.DescribeSettings(defaults.OfCluster(n.State().Defaults(), n.ReplicasFor(0))), nil
}

func alterDefaults(ctx context.Context, n *cluster.Node, req adminapi.DefaultsRequest) ([]adminapi.Setting, error) {
	if err := checkKeys(req.Delete); err != nil {
		return nil, err
	}
	state, replicas := n.State(), n.ReplicasFor(0)
	err := defaults.Validate(uint32(state.Cluster().Level), state.Defaults(), req.Set, req.Delete, replicas)
	if err == nil {
		err = defaults.ValidateTiers(state, req.Set, req.Delete, inside.Of(n).Tiering().WhyOff())
	}
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	if req.DryRun {
		after := defaults.Changed(state.Defaults(), req.Set, req.Delete)
		return diagnosis.DescribeSettings(defaults.OfCluster(after, replicas)), nil
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := defaults.KeepForDeleted(ctx, state, req.Set, req.Delete, n.AlterTopicConfig); err != nil {
		return nil, lookup.Refusal(err)
	}
	if _, err := n.ChangeAccess(ctx, &fsm.AlterDefaults{Set: req.Set, Delete: req.Delete}); err != nil {
		return nil, lookup.Refusal(err)
	}
	return listDefaults(ctx, n, adminapi.None{})
}
