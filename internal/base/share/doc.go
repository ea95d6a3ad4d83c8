// Package share has the rules of share groups (KIP-932), whose members read the same ranges and acknowledge single
// records. It is pure: it has no clock, lock or I/O.
//
// A Progress is what the state machine stores for one group and range. A Queue is what the range's leader has in
// memory: the progress, and the locks on top of it. The leader sends Queue.Unsaved through Raft, and every node merges
// it with Progress.With. Section 23 of docs/internals/protocol.md has the rules.
package share
