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
	return describeUpgrade(ctx, n, n.State().Cluster().Level), nil
}

// describeUpgrade has the notes for a cluster that is finalized from the level before.
func describeUpgrade(ctx context.Context, n *cluster.Node, before fsm.Level) *adminapi.Upgrade {
	builds := n.Builds(ctx)
	out := diagnosis.DescribeUpgrade(n.State().Cluster().Level, builds)
	out.Notes = finalizeNotes(n, before)
	return out
}

func finalizeUpgrade(ctx context.Context, n *cluster.Node, req adminapi.FinalizeRequest) (*adminapi.Upgrade, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	before := n.State().Cluster().Level
	if err := n.RaiseLevel(ctx, fsm.LevelMax, req.DryRun); err != nil {
		return nil, lookup.Refusal(err)
	}
	return describeUpgrade(ctx, n, before), nil
}
