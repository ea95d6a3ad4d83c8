package raftnode

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// verifyTimeout limits VerifyLeader.
const verifyTimeout = 3 * time.Second

// VerifyLeader returns nil if a majority of the voters has answered a request that this node sent as Raft leader after
// the call. So no other node was the leader when the call began. It waits until ctx ends, but at most 3 s.
//
// hashicorp/raft's VerifyLeader proves less: it also counts non-voters, and answers to earlier requests. It also waits
// behind the writes of the log, while the heartbeats go on. So it only serves to send them earlier.
func (n *Node) VerifyLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	acks := &n.trans.acks
	asked := request{term: n.Raft.CurrentTerm(), number: acks.nextNumber()}
	if n.Raft.State() != raft.Leader {
		return fmt.Errorf("verify raft leadership: %w", raft.ErrNotLeader)
	}
	if n.hurrying.CompareAndSwap(false, true) {
		go func() {
			defer n.hurrying.Store(false)
			n.Raft.VerifyLeader() // this blocks while Raft's queue is full
		}()
	}
	for {
		voters := raftdb.VotersOf(n.Servers())
		got, more := acks.count(voters, n.id, asked)
		switch {
		case n.Raft.State() != raft.Leader || n.Raft.CurrentTerm() != asked.term:
			return fmt.Errorf("verify raft leadership: %w", raft.ErrLeadershipLost)
		case got > len(voters)/2:
			return nil
		}
		select {
		case <-more:
		case <-time.After(n.leaderLease()): // the role may have ended
		case <-ctx.Done():
			return fmt.Errorf("verify raft leadership: %d of %d voters confirmed it, want a majority: %w", got,
				len(voters), context.Cause(ctx))
		}
	}
}

// Silent returns the other servers that have not answered this leader lately; nil if this server does not lead.
func (n *Node) Silent() []raft.Server {
	if n.Raft.State() != raft.Leader {
		return nil
	}
	servers, acks := slices.Clone(n.Servers()), &n.trans.acks
	acks.mu.Lock()
	defer acks.mu.Unlock()
	return slices.DeleteFunc(servers, func(s raft.Server) bool {
		return s.ID == n.id || time.Since(acks.latest[s.ID].at) < n.hintSilent()
	})
}

// request identifies an append or a heartbeat of this server. Numbers rise in the order of sending.
type request struct{ term, number uint64 }

// answer has the number of a request, and the time of the last answer to any request.
type answer struct {
	number uint64
	at     time.Time
}

// leaderAcks records which servers have accepted this one as their leader, and when. The zero value is ready to use.
type leaderAcks struct {
	mu   sync.Mutex
	sent uint64
	// latest has the newest request that each server has answered in that request's term. It is cleared with each term.
	latest map[raft.ServerID]answer
	term   uint64
	// more is closed by the next answer. It is nil while no caller waits.
	more chan struct{}
}

// nextNumber returns a number above all earlier ones.
func (a *leaderAcks) nextNumber() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sent++
	return a.sent
}

// add records that a server has answered a request, and knew no later term.
func (a *leaderAcks) add(id raft.ServerID, r request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.term < a.term {
		return
	}
	if r.term > a.term || a.latest == nil {
		a.term, a.latest = r.term, map[raft.ServerID]answer{}
	}
	a.latest[id] = answer{max(a.latest[id].number, r.number), time.Now()}
	if a.more != nil {
		close(a.more)
		a.more = nil
	}
}

// count returns how many of the voters are self, or have answered a request after asked in its term. more is closed
// when the result may have changed.
func (a *leaderAcks) count(voters []raft.Server, self raft.ServerID, asked request) (n int, more <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range voters {
		if v.ID == self || a.term == asked.term && a.latest[v.ID].number > asked.number {
			n++
		}
	}
	if a.more == nil {
		a.more = make(chan struct{})
	}
	return n, a.more
}
