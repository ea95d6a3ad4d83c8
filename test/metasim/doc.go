// Package metasim runs the metadata group in one process, on virtual time, from a seed. It uses the real
// hashicorp/raft with raft.db on a disk, the real code by which a node proves its identity, joins and votes (package
// cluster/meta), and the real peer protocol over a simulated network. It treats data directories as disks are treated
// in practice: it empties them, copies them while the node runs, rolls them back to such a copy, and swaps them.
//
// A run executes a plan of steps derived from the seed. After every applied entry and every election, it checks that
// no acknowledged command is lost, that state machines are equal at the same index, that a term has one leader, and
// that an epoch has one grant. At the end it undoes all faults and expects a leader, every node, and every
// acknowledged command. docs/internals/testing.md explains how to run it and which plans are allowed.
package metasim
