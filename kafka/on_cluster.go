package kafka

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
)

// OnCluster adapts a cluster node to the Node interface.
func OnCluster(n *cluster.Node) Node { return onCluster{n, n.Engine(), n.Engine().FollowerReads} }

// onCluster implements Data with the node's replica engine, and converts the other calls to this package's types.
type onCluster struct {
	*cluster.Node
	Data
	Followers
}

var _ Node = onCluster{}

// Controller implements Node.
func (o onCluster) Controller() (vtop.NodeName, bool) { return o.RaftLeader() }

// CreateTopic implements Admin.
func (o onCluster) CreateTopic(ctx context.Context, spec TopicSpec) (vtop.TopicID, error) {
	if spec.Placed != nil {
		return o.CreatePlacedTopic(ctx, spec.Name, spec.Placed, spec.Replicas, spec.Config)
	}
	return o.Node.CreateTopic(ctx, spec.Name, spec.Ranges, spec.Replicas, spec.Config)
}

// DeleteRecords implements Admin.
func (o onCluster) DeleteRecords(ctx context.Context, r vtop.Range, before vtop.Offset) (vtop.Offset, error) {
	return o.Engine().DeleteRecords(ctx, r, before)
}
