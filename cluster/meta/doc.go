// Package meta runs one node's part of the metadata group: its Raft server, the bootstrap of a cluster, joining, and
// gossip. It carries commands to the Raft leader and returns their results. What the commands mean is decided by
// package fsm.
//
// Open starts a loop (run.go) that takes these steps:
//
//  1. Find the cluster: bootstrap one together with other empty nodes (bootstrap.go, clusterstore.go), or join an
//     existing one.
//  2. Ask the other nodes whether this disk may take part in Raft (diskcheck.go). If it is a copy, the node is refused
//     (copies.go). If it is old or damaged, the node makes a new Raft server (rebuild.go).
//  3. Start Raft (package raftnode) on the files of package raftdb.
//  4. Register this start of the node with the Raft leader (join.go), and catch up.
//
// From then on every node serves Propose and ReadIndex (propose.go) and answers other nodes (handle.go). The Raft
// leader also keeps the Raft configuration in line with the registered nodes (reconcile.go).
//
// Raft servers are identified by id, not by address. The id is created together with raft.db and stored in it, so a
// node that lost its raft.db is a new server. The addresses of servers are stored in the book (book.go). An address is
// stored only after the server has answered there (address.go). Gossip only suggests addresses (package gossip).
//
// The package does not end the process. Fatal returns an error after which the process must exit, and LogStall shows
// whether the disk of Raft's log hangs.
package meta
