package cluster

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/catchup"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/wait"
)

// watchCatchUp follows this start of the node until it counts for all its majorities.
func (n *Node) watchCatchUp() {
	for n.Ready() != nil || n.TimeLeft() <= 0 {
		if wait.Sleep(n.ctx, 20*time.Millisecond) != nil {
			return
		}
	}
	n.catchUp.Run(n.ctx, catchup.Node{
		Name: n.cfg.Name, State: n.State, Describe: n.engine.Describe, Alive: n.Alive,
		Runs: func(r vtop.Range) []vtop.EpochRun {
			if log := n.store.Get(r); log != nil {
				return log.Runs()
			}
			return nil
		},
		HasRaftRole: func(ctx context.Context) bool { return inside.Of(n.meta).HasRaftRole(ctx) },
	})
	if n.catchUp.Err() == nil {
		n.log.Info("caught up: this node has its Raft role, and all its replicas vote")
	}
}

// WhyBehind returns nil once this start of the node has caught up, and until then what it waits for.
func (n nodeInside) WhyBehind() error { return n.node.catchUp.Err() }
