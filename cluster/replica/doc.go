// Package replica runs the replicas of one node. It makes them lead or follow as the applied metadata requires, and
// replicates record batches between nodes. A range is a Kafka partition. Its floor is the high watermark as last stored
// in the metadata, and its catalogue is the metadata's list of its sealed segments. docs/internals/protocol.md defines
// the other terms and the invariants I1 to I14. Other labels, such as A7, name faults in docs/internals/faults.md.
//
// The Engine holds one slot for each range that has a replica on this node. When the state machine reports that a range
// changed, the engine's loop updates the slot's role. The loop never waits for a disk or for another node.
// Disk work runs as a "slow step" in a small worker pool, one step per range at a time (slowstep.go, work.go). Periodic
// work, such as reporting floors and retention, is called "duties" (duties.go). It visits only the slots that
// have changed or have work left (agenda.go).
//
// The parts of the engine:
//
//	promoter    turns granted leases into started epochs, with one call per node for many ranges
//	leadership  one epoch of one range: admits batches, advances the high watermark, answers producers
//	adder       adds ranges to transactions, with one command for many Produce requests
//	runMarkers  writes the markers of transactions, once the metadata has decided them
//	sender      the leader's side of replication: one peer per following node, one flow per replica
//	Receiver    the follower's side: one session per leading node, one link per replica
//	Source      serves sealed segments to the repairs of other nodes
//	holeFiller  requests repairs for damaged segments of this node
//	reporter    reports released leases and lost replicas to the metadata
//	Pressure    measures the client load, so that repairs can slow down
//
// The metadata decides which node may lead, and package protocol has the rules for the high watermark. This package
// changes logs only through package storage, which checks the lease in the same critical section in which it makes the
// change (I3).
package replica
