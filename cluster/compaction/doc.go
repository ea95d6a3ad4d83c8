// Package compaction keeps the replicas of compacted ranges small and identical. The function itself and the planning
// of passes are in storage/compact; docs/internals/protocol.md explains why no record is lost.
//
// A pass over a range consists of one or more rounds. In each round:
//
//  1. The leader computes the outputs and stores them next to its log (lead.go).
//  2. It asks the followers to do the same (confirm.go). A follower that gets another root, or lacks an input, copies
//     the output instead (follow.go, obtain.go).
//  3. Once a majority of the voters has all outputs on disk, the leader proposes fsm.CompactSegments.
//  4. Each replica switches to the segments in the catalogue, oldest first (follow.go).
//
// The last step needs only the catalogue, so it also serves a replica that has missed any number of rounds. A replica
// that is ahead of recovered metadata is handled in recovered.go.
package compaction
