// Package fsm implements the replicated state machine: which node may write to which range, since when, and up to
// which offset records are committed. Every node of the cluster keeps the complete state in memory.
//
// Raft's log contains Commands. Applying one to a State gives the next State and an Outcome. A published State is
// immutable: readers take a pointer and use it without locks. Machine connects this to hashicorp/raft (only fsm.go and
// snapshot.go import that library) and maintains the LeaseView. The LeaseView is the only place where a fence is
// checked and its effect takes place in the same critical section (I3, see docs/internals/protocol.md).
//
// Apply is pure: it uses no clock, randomness, map order or I/O. All times come from the proposer. Most are for
// display only; retention uses seal times, and the expiry of offsets uses those of consumer groups. A refusal is a
// normal result, equal on every node. A node stops when it cannot read a committed command (see Fault), because
// skipping it would make the nodes diverge.
//
// The package makes no decisions. Package cluster decides which nodes are alive, where replicas are placed and when a
// lease moves. This package only refuses commands that would violate an invariant.
package fsm
