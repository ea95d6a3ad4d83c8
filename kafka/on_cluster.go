package kafka

import (
	"cmp"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// OnCluster adapts a cluster node to the Node interface.
func OnCluster(n *cluster.Node) Node { return onCluster{n, n.Engine(), n.Engine().FollowerReads} }

// onCluster implements Data and Followers with the node's replica engine, and the rest with the node itself.
type onCluster struct {
	*cluster.Node
	Data
	Followers
}

// ClientQuota implements Operations.
func (o onCluster) ClientQuota(client string) (produce, fetch int64) {
	return quotaIn(o.Node.State(), client)
}

// quotaIn returns the quotas of a client id in the metadata. A rate that is not set falls back to the default quota.
func quotaIn(state *fsm.State, client string) (produce, fetch int64) {
	if q, ok := state.ClientQuota(client); ok {
		produce, fetch = q.Produce, q.Fetch
	}
	if q, ok := state.DefaultClientQuota(); ok {
		produce, fetch = cmp.Or(produce, q.Produce), cmp.Or(fetch, q.Fetch)
	}
	return produce, fetch
}
