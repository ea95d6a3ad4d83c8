// Package meta runs one node's part of the metadata group. It carries commands to the Raft leader and returns their
// results. What the commands mean is decided by package fsm.
//
// Open starts a loop (run.go) that takes these steps:
//
//  1. Find the cluster: bootstrap one together with other empty nodes, or join an existing one (bootstrap.go).
//  2. Ask the other nodes whether this disk may take part in Raft (admission.go).
//  3. Start Raft (package raftnode) on its files (package raftdb), and start gossip (package gossip).
//  4. Register this start of the node with the Raft leader (admission.go), and catch up.
//
// Three types do this work for Meta: bootstrapper, admission, and addresses, which knows where the other nodes are.
//
// From then on every node serves Propose (propose.go) and ReadIndex (readindex.go), and answers
// other nodes (handle.go). The Raft leader also keeps the voters in line with the registered nodes (reconcile.go).
//
// Raft servers are identified by id, not by address. The id is created together with raft.db and stored in it, so a
// node that lost its raft.db is a new server. An address is stored only after the server has answered there
// (addresses.go). Gossip only suggests addresses.
//
// The package does not end the process. Fatal returns an error after which the process must exit, and LogStall shows
// whether the disk of Raft's log hangs.
package meta
