package raftnode

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// askLeaderEvery is the minimum time between two questions to the voters.
const askLeaderEvery = 400 * time.Millisecond

// reportedLeader is the leader that the voters named when they were last asked.
type reportedLeader struct {
	mu   sync.Mutex
	at   time.Time
	hint *peerpb.LeaderHint
}

// LeaderHint returns the leader with its address; nil if it is not known.
func (n *Node) LeaderHint() *peerpb.LeaderHint {
	_, id := n.Raft.LeaderWithID()
	if id == "" {
		return nil
	}
	hint := &peerpb.LeaderHint{Name: string(raftdb.ServerName(id)), ServerId: string(id), PeerAddr: n.cfg.Address}
	if id != n.id {
		to, ok := n.cfg.Lookup(id)
		if !ok {
			return nil
		}
		hint.PeerAddr = to.Addr
	}
	return hint
}

// FindLeader returns the Raft leader and its address; nil if it is not known, or is this node. A node whose own
// port is blocked gets no messages from the leader. So if Raft does not know the leader, FindLeader asks the
// voters, at most twice a second for all callers. Their answer may be out of date. Then the named node refuses
// the call and names the present leader.
func (n *Node) FindLeader(ctx context.Context) *peerpb.LeaderHint {
	hint := n.LeaderHint()
	if hint == nil {
		hint = n.askForLeader(ctx)
	}
	if hint == nil || hint.GetServerId() == string(n.id) {
		return nil
	}
	return hint
}

func (n *Node) askForLeader(ctx context.Context) *peerpb.LeaderHint {
	if !n.reportedLeader.mu.TryLock() {
		return nil // another caller is asking; both will retry
	}
	defer n.reportedLeader.mu.Unlock()
	if !n.reportedLeader.at.IsZero() && time.Since(n.reportedLeader.at) < askLeaderEvery {
		return n.reportedLeader.hint
	}
	n.reportedLeader.hint = n.askVoters(ctx)
	n.reportedLeader.at = time.Now()
	return n.reportedLeader.hint
}

// askVoters asks all other voters at the same time, and returns the first leader that is named, other than this
// node.
func (n *Node) askVoters(ctx context.Context) *peerpb.LeaderHint {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := n.OtherVoters()
	hints := make(chan *peerpb.LeaderHint, len(servers))
	asked := 0
	for _, srv := range servers {
		to, ok := n.cfg.Lookup(srv.ID)
		if !ok {
			continue
		}
		asked++
		go func() {
			resp, _ := n.cfg.Identify(ctx, to)
			hints <- resp.GetLeader()
		}()
	}
	var first *peerpb.LeaderHint
	for range asked {
		hint := <-hints
		if first == nil && hint.GetPeerAddr() != "" && hint.GetServerId() != string(n.id) {
			first = hint
			cancel() // the other answers are not needed
		}
	}
	return first
}
