// Package metascale measures the metadata of clusters that are too large for one machine (make bench-metadata).
//
// The state machine, its snapshots, the controller, the placement and Raft's wire encoding are real. The nodes are
// simulated: they start their epochs and report floors, but have no records. There is no disk, network or election.
package metascale
