// Package cluster assembles one node from its parts.
//
// Node starts the parts in dependency order and closes them in reverse:
//
//	machine     the applied metadata and the leases, which the store checks on every append
//	store       the node's segments
//	mux         the peer port
//	meta        Raft, gossip, bootstrap and joining (cluster/meta)
//	engine      promotion, leading, following (cluster/replica)
//	runner      repairs that copy data to this node (cluster/repair)
//	liveness    heartbeats, failure detection, the disk watchdog (cluster/liveness)
//	controller  on the Raft leader: lease grants and transfers, balancing, healing (cluster/controller)
//
// The Kafka API and the admin API are built on a Node. This package knows neither protocol.
package cluster
