// Package cluster connects the replicated parts of one node. Package internal/node adds the ports for clients.
//
// Node starts the parts in dependency order and closes them in reverse:
//
//	machine     the applied metadata and the leases, which the store checks on every append
//	store       the node's segments
//	port        the peer port
//	meta        Raft, gossip, bootstrap and joining (cluster/meta)
//	disk        the disk watchdog (cluster/liveness)
//
// and then its Core, which the simulation runs too:
//
//	engine      promotion, leading, following (cluster/replica)
//	controller  on the Raft leader: lease grants and transfers, balancing, healing (cluster/controller)
//	slots       the leases of coordinator slots, and their proposer (cluster/internal/coord)
//	groups      consumer groups (cluster/group)
//	txn         transactions (cluster/internal/txn)
//	runner      repairs that copy data to this node (cluster/repair)
//	sender      heartbeats; the tracker detects failures from those of other nodes (cluster/liveness)
//
// The Kafka API and the admin API are built on a Node. This package knows neither protocol.
package cluster
