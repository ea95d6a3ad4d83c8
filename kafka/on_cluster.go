package kafka

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/inside"
)

// OnCluster adapts a cluster node to the Node interface.
func OnCluster(n *cluster.Node) Node {
	return onCluster{n, n.Engine(), n.Engine().FollowerReads, n.Engine(), n.Engine(), inside.Of(n)}
}

// onCluster is the backend of a real node. Its replica engine implements all but the methods of the node itself.
type onCluster struct {
	*cluster.Node
	Data
	Followers
	transactionalData
	orderedData
	leases leaseMoves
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

func (n onCluster) write(_ context.Context, w replica.Write, done func(vtop.AppendResult)) {
	n.Engine().Write(w, done)
}

func (n onCluster) writesTransactions() bool          { return true }
func (n onCluster) spread(ctx context.Context)        { inside.Of(n.Node).Spread(ctx) }
func (n onCluster) refresh(ctx context.Context) error { return inside.Of(n.Node).Refresh(ctx) }
func (n onCluster) moves() leaseMoves                 { return n.leases }

func (n onCluster) services() services {
	return services{inside.Of(n.Engine()).QuietRanges(), inside.Of(n.Node).Shares(), n}
}
