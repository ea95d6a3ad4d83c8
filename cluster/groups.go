package cluster

import (
	"context"

	"github.com/vtop-log/vtop/cluster/group"
)

// Groups returns the consumer group coordinator, or the error of Ready until the node has joined.
func (n *Node) Groups() (*group.Coordinator, error) {
	if g := n.groups.Load(); g != nil {
		return g, nil
	}
	return nil, n.Ready()
}

// CatchUp returns nil once this node has applied everything that the metadata had committed when CatchUp was called,
// and vtop.ErrNotReady if the Raft leader does not answer before ctx ends.
func (n *Node) CatchUp(ctx context.Context) error { return n.meta.CatchUp(ctx) }
