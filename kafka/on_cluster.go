package kafka

import "github.com/vtop-log/vtop/cluster"

// OnCluster adapts a cluster node to the Node interface.
func OnCluster(n *cluster.Node) Node {
	return onCluster{n, n.Engine(), n.Engine().FollowerReads, n.Engine(), n.Engine()}
}

// onCluster implements Data and Followers with the node's replica engine, and the rest with the node itself.
type onCluster struct {
	*cluster.Node
	Data
	Followers
	transactionalData
	orderedData
}
