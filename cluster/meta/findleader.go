package meta

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/transport/peerpb"
)

// reportedLeader is the leader that the voters named when they were last asked.
type reportedLeader struct {
	mu   sync.Mutex
	at   time.Time
	hint *peerpb.LeaderHint
}

// findLeader returns the Raft leader and its address; nil if it is not known, or is this node. A node whose own
// port is blocked gets no messages from the leader. So if Raft does not know the leader, findLeader asks the
// voters, at most twice a second for all callers. Their answer may be out of date. Then the named node refuses
// the call and names the present leader.
func (m *Meta) findLeader(ctx context.Context) *peerpb.LeaderHint {
	hint := m.leaderHint()
	if hint == nil {
		hint = m.askForLeader(ctx)
	}
	if hint == nil || hint.GetServerId() == string(m.db().ServerID) {
		return nil
	}
	return hint
}

func (m *Meta) askForLeader(ctx context.Context) *peerpb.LeaderHint {
	s := m.server.Load()
	if s == nil || !m.reportedLeader.mu.TryLock() {
		return nil // another caller is asking; both will retry
	}
	defer m.reportedLeader.mu.Unlock()
	if !m.reportedLeader.at.IsZero() && time.Since(m.reportedLeader.at) < leaderLook {
		return m.reportedLeader.hint
	}
	m.reportedLeader.hint = m.askVoters(ctx, s)
	m.reportedLeader.at = time.Now()
	return m.reportedLeader.hint
}

// askVoters asks all other voters at the same time, and returns the first leader that is named, other than this
// node.
func (m *Meta) askVoters(ctx context.Context, s *server) *peerpb.LeaderHint {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	servers := m.otherVoters(s)
	hints := make(chan *peerpb.LeaderHint, len(servers))
	asked := 0
	for _, srv := range servers {
		p, ok := m.lookup(srv.ID)
		if !ok {
			continue
		}
		asked++
		go func() {
			resp, _ := m.ask(ctx, p.target())
			hints <- resp.GetLeader()
		}()
	}
	var first *peerpb.LeaderHint
	for range asked {
		hint := <-hints
		if first == nil && hint.GetPeerAddr() != "" && hint.GetServerId() != string(m.db().ServerID) {
			first = hint
			cancel() // the other answers are not needed
		}
	}
	return first
}
