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
	return onCluster{n, n.Engine(), n.Engine().FollowerReads, n.Engine(), n.Engine(), inside.Of(n.Engine())}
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
	ticket, err := inside.Of(n).Gate().Enter(ctx, admit.Request{Way: admit.Transactions, Subject: add.ID,
		Cost: len(add.Ranges)})
	if err != nil {
		return err
	}
	defer ticket.Done()
	return n.transactionalData.AddRanges(ctx, add)
}

// hiddenPart opens the door of the cluster.Node that node embeds, if it embeds one. Otherwise it returns node.
func hiddenPart[Part any](node Node, _ func(*cluster.Node, inside.Key) Part) any {
	if n, ok := node.(interface{ Inside(inside.Key) Part }); ok {
		return inside.Of(n)
	}
	return node
}
