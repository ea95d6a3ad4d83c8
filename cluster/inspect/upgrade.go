package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func getUpgrade(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Upgrade, error) {
	builds := n.Builds(ctx)
	return diagnosis.DescribeUpgrade(n.State().Cluster().Level, builds), nil
}

func finalizeUpgrade(ctx context.Context, n *cluster.Node, req adminapi.FinalizeRequest) (*adminapi.Upgrade, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := n.RaiseLevel(ctx, fsm.LevelMax, req.DryRun); err != nil {
		return nil, lookup.Refusal(err)
	}
	return getUpgrade(ctx, n, adminapi.None{})
}
