package kafka

import (
	"context"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/inside"
)

// OnCluster adapts a cluster node to the Node interface.
func OnCluster(n *cluster.Node) Node {
	return onCluster{n, n.Engine(), n.Engine().FollowerReads, n.Engine(), n.Engine(), n.Engine()}
}

// onCluster implements Data and Followers with the node's replica engine, and the rest with the node itself.
type onCluster struct {
	*cluster.Node
	Data
	Followers
	transactionalData
	orderedData
	quietRanges
}

// AddRanges passes the node's gate first.
func (n onCluster) AddRanges(ctx context.Context, add fsm.RangeAddition) error {
	ticket, err := n.Gate(inside.Key{}).Enter(ctx, admit.Request{Way: admit.Transactions, Subject: add.ID,
		Cost: len(add.Ranges)})
	if err != nil {
		return err
	}
	defer ticket.Done()
	return n.transactionalData.AddRanges(ctx, add)
}
