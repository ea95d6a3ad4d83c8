package inspect

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/service/loadhistory"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// RecordLoad keeps the history of the node's load until ctx ends. Call it after Attach and WatchTraffic.
func (a *Admin) RecordLoad(ctx context.Context, produces, syncs *loadhistory.Histogram) {
	n := a.node.Load()
	history := loadhistory.New(string(n.Self()), loadhistory.Sources{Traffic: a.traffic.Load(), Produces: produces,
		Syncs: syncs, Members: func() int {
			if members := lookup.Members(n.State()); slices.Contains(members, n.Self()) {
				return len(members)
			}
			return 0
		}})
	a.load.Store(history)
	history.Run(ctx)
}

// localLoad does not need a node that is ready, because the history matters most during an outage.
func (a *Admin) localLoad(context.Context, adminapi.None) (*nodeapi.LocalLoad, error) {
	if history := a.load.Load(); history != nil {
		return history.Read(), nil
	}
	return nil, adminapi.Errorf(adminapi.CodeNotReady, "%s", *a.status.Load())
}
