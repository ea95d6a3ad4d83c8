// Package protocol implements the rules of replication as pure functions: whether a replica may promise an epoch,
// which node may lead, which records are committed, when a replica may accept records, and when the voters may
// change. docs/internals/protocol.md explains why the rules are sufficient, and defines the invariants I1 to I14 that
// the comments refer to.
//
// The package has no goroutines, clocks, disks or networks. Package cluster/replica calls the functions with real
// ones. The explorer in this package's tests calls the same functions with every order of messages, crashes and
// delays within its bounds.
//
// The parts are used in this order:
//
//	Fence      may this voter promise an epoch?
//	Reconcile  which records of a log are valid according to the epoch table?
//	Promotion  what does a new leader do with the voters' answers?
//	Leading    the leader's state in one epoch: acknowledgements, high watermark, changes of voters
//	Follow     may this follower accept records?
//	Plan       which replica is added or removed next?
//
// Replicas are identified by replica id, never by node name (I10).
package protocol
