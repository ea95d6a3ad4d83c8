package meta

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// errEmptyServer refuses a vote request: see witness.receive.
var errEmptyServer = errors.New("this Raft server is empty and can't vote until a leader has added it")

// witness is Raft's transport. It records how far the other servers have got, for checkDisk, and their answers, for
// VerifyLeader. It also prevents a server without a Raft configuration from voting, because hashicorp/raft would grant
// its vote to any candidate (I10).
type witness struct {
	*raft.NetworkTransport
	book *book
	idle *idleLog
	in   chan raft.RPC
	done chan struct{}
	// beforeSnapshot is called before Raft receives a snapshot.
	beforeSnapshot func()

	unreachable unreachable
	acks        leaderAcks
}

func newWitness(trans *raft.NetworkTransport, b *book, idle *idleLog) *witness {
	return &witness{NetworkTransport: trans, book: b, idle: idle, in: make(chan raft.RPC), done: make(chan struct{})}
}

// Consumer implements raft.Transport.
func (w *witness) Consumer() <-chan raft.RPC { return w.in }

// AppendEntries implements raft.Transport.
func (w *witness) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	w.idle.delay(req, w.done)
	sent := request{term: req.Term, number: w.acks.nextNumber()}
	err := w.NetworkTransport.AppendEntries(id, target, req, resp)
	if err != nil {
		if !isHeartbeat(req) {
			w.unreachable.awaitAnswer(id, req.Term)
		}
		return err
	}
	w.unreachable.answered(id)
	if resp.Term == sent.term {
		w.acks.add(id, sent)
	}
	stored := uint64(0)
	if resp.Success {
		stored = min(req.PrevLogEntry+uint64(len(req.Entries)), req.LeaderCommitIndex)
	}
	w.book.progress(string(id), stored, resp.Term)
	return nil
}

// RequestVote implements raft.Transport. The answer to a pre-vote is not recorded, because the other server has
// not stored its term.
func (w *witness) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	err := w.NetworkTransport.RequestVote(id, target, req, resp)
	if err == nil {
		w.book.progress(string(id), 0, resp.Term)
	}
	return err
}

// receive passes requests to r until stop is called.
func (w *witness) receive(r *raft.Raft) {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-w.NetworkTransport.Consumer():
		case <-w.done:
			return
		}
		switch req := rpc.Command.(type) {
		case *raft.AppendEntriesRequest:
			w.book.progress(string(req.ID), req.LeaderCommitIndex, req.Term)
		case *raft.InstallSnapshotRequest:
			w.beforeSnapshot()
		case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
			if len(r.GetConfiguration().Configuration().Servers) == 0 {
				rpc.Respond(nil, errEmptyServer)
				continue
			}
		}
		select {
		case w.in <- rpc:
		case <-w.done:
			return
		}
	}
}

// startElection passes Raft the message with which a leader transfers its leadership. Raft then starts an election
// without a pre-vote, and other servers vote even if they still consider the old leader alive. It reports false
// if Raft did not take the message within the timeout.
func (w *witness) startElection(timeout time.Duration) bool {
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	select {
	case w.in <- raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	case <-time.After(timeout):
		return false
	}
}

func (w *witness) stop() { close(w.done) }
