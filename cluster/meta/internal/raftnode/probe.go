package raftnode

import (
	"context"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport"
)

// ServerStatus is a Raft server's report about itself.
type ServerStatus struct {
	// Answers: the Raft server has answered, with the data directory Storage. If a node lost its data but kept its
	// raft.db, its Raft server answers, but the node does not own its name. This is not the question whether a node may
	// hold leases, which package liveness decides.
	Answers bool
	Storage vtop.StorageID
	// Applied is the index that its state machine has applied.
	Applied uint64

	leaderContact bool
	candidate     bool
	last          LogEntry
}

// Probe asks a Raft server for its status. The result is zero if the server does not answer.
func (n *Node) Probe(ctx context.Context, id raft.ServerID) ServerStatus {
	if id == n.id {
		return ServerStatus{Answers: true, Storage: n.cfg.Storage, Applied: n.cfg.Machine.Applied()}
	}
	to, ok := n.cfg.Lookup(id)
	if !ok {
		return ServerStatus{}
	}
	resp, err := n.cfg.Identify(ctx, to)
	if err != nil || resp.GetNode().GetServerId() != string(id) {
		return ServerStatus{}
	}
	// An invalid id is returned as zero, which never matches.
	storage, _ := transport.UUIDFrom("storage id", resp.GetNode().GetStorageId())
	return ServerStatus{Answers: true, Storage: storage, Applied: resp.GetAppliedIndex(),
		leaderContact: resp.GetLeaderContact(), candidate: resp.GetCandidate(),
		last: LogEntry{resp.GetLastLogTerm(), resp.GetLastLogIndex()}}
}

// OthersFormMajority reports whether enough other voters answer to elect a leader without this server's vote. It
// returns as soon as they have. Only a leader may call it.
func (n *Node) OthersFormMajority() bool {
	ctx, cancel := context.WithTimeout(n.ctx, n.leaderLease())
	defer cancel()
	others := n.OtherVoters()
	voters := len(others) + 1
	majority := int32(voters/2 + 1)
	var count atomic.Int32
	parallel.ForPeers(len(others), func(i int) {
		if n.Probe(ctx, others[i].ID).Answers && count.Add(1) == majority {
			cancel()
		}
	})
	return count.Load() >= majority
}
