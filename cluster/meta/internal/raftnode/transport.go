package raftnode

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
)

// errEmptyServer refuses a vote request: see watchedTransport.receive.
var errEmptyServer = errors.New("this Raft server is empty and can't vote until a leader has added it")

// watchedTransport is Raft's transport. It records how far the other servers have got, for the admission of disks,
// and their answers, for VerifyLeader. It also prevents a server without a Raft configuration from voting, because
// hashicorp/raft would grant its vote to any candidate (I10).
type watchedTransport struct {
	// NetworkTransport accepts connections, and opens a new one for each request: see appendPool.
	*raft.NetworkTransport
	appends appendPool
	// progress is Config.Progress.
	progress func(id raft.ServerID, index, term uint64)
	idle     *idleLog
	in       chan raft.RPC
	done     chan struct{}
	// beforeSnapshot is called before Raft receives a snapshot.
	beforeSnapshot func()

	unreachable unreachable
	acks        leaderAcks
	news        commitNews
	times       appendTimes
	// abstainsIn is the term in which this server refuses its vote: see handOver.
	abstainsIn atomic.Uint64
}

// newTransport starts to accept connections. The caller sets progress, idle and beforeSnapshot.
func newTransport(cfg raft.NetworkTransportConfig) *watchedTransport {
	cfg.MaxPool, cfg.MaxRPCsInFlight, cfg.Timeout = 0, 1, raftIOTimeout
	fresh := raft.NewNetworkTransportWithConfig(&cfg)
	return &watchedTransport{NetworkTransport: fresh, appends: newAppendPool(fresh, cfg), in: make(chan raft.RPC),
		done: make(chan struct{}), news: commitNews{followers: map[vtop.NodeName]*follower{}}}
}

// Consumer implements raft.Transport.
func (t *watchedTransport) Consumer() <-chan raft.RPC { return t.in }

// AppendEntries implements raft.Transport.
func (t *watchedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	t.idle.delay(id, req, t.done)
	sent := request{term: req.Term, number: t.acks.nextNumber()}
	began := time.Now()
	err := t.appends.send(id, target, req, resp)
	if err != nil {
		if !isHeartbeat(req) {
			t.unreachable.awaitAnswer(id, req.Term)
		}
		return err
	}
	t.unreachable.answered(id)
	if resp.Term == sent.term {
		t.acks.add(id, sent)
	}
	stored := uint64(0)
	if resp.Success {
		if n := len(req.Entries); n > 0 {
			t.times.add(id, req.Entries[n-1].Index, time.Since(began))
		}
		t.idle.accepted(id, req)
		t.announce(t.news.accepted(id, target, req))
		stored = min(req.PrevLogEntry+uint64(len(req.Entries)), req.LeaderCommitIndex)
	}
	t.progress(id, stored, resp.Term)
	return nil
}

// RequestVote implements raft.Transport. The answer to a pre-vote is not recorded, because the other server has
// not stored its term. A slow disk can take longer than raftIOTimeout to store a vote, so a request that has timed out
// is repeated while the election lasts. The other server answers the copy without another write.
func (t *watchedTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	t.appends.empty()
	for first := time.Now(); ; {
		began := time.Now()
		err := t.NetworkTransport.RequestVote(id, target, req, resp)
		if err == nil {
			t.progress(id, 0, resp.Term)
			return nil
		}
		r := t.unreachable.raft.Load()
		if time.Since(began) < raftIOTimeout || time.Since(first) >= longestVote || r == nil ||
			r.State() != raft.Candidate || r.CurrentTerm() != req.Term {
			return err
		}
	}
}

// receive passes requests to r until stop is called.
func (t *watchedTransport) receive(r *raft.Raft) {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.NetworkTransport.Consumer():
		case <-t.done:
			return
		}
		switch req := rpc.Command.(type) {
		case *raft.AppendEntriesRequest:
			t.progress(raft.ServerID(req.ID), req.LeaderCommitIndex, req.Term)
		case *raft.InstallSnapshotRequest:
			t.beforeSnapshot()
		case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
			if len(r.GetConfiguration().Configuration().Servers) == 0 {
				rpc.Respond(nil, errEmptyServer)
				continue
			}
			if vote, ok := req.(*raft.RequestVoteRequest); ok && vote.Term == t.abstainsIn.Load() {
				rpc.Respond(&raft.RequestVoteResponse{Term: r.CurrentTerm()}, nil)
				continue
			}
		}
		select {
		case t.in <- rpc:
		case <-t.done:
			return
		}
	}
}

// stop closes all connections, and ends receive.
func (t *watchedTransport) stop() {
	_ = t.Close() // never fails
	t.appends.close()
	close(t.done)
	t.CloseStreams()
}
