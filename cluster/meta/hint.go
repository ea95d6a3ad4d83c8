package meta

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// hintFor is how long this node acts on evidence that the leader is dead. hintGap is the minimum time between two
	// such periods in one term.
	hintFor = 3 * time.Second
	hintGap = 5 * time.Second
	// hintPulse is the time between two checks.
	hintPulse = 10 * time.Millisecond
	// hintStagger is the delay between the followers. If two start an election at the same time, they split the vote,
	// which costs an election timeout. A vote takes three writes to the disk.
	hintStagger = 150 * time.Millisecond
	// hintRefuted: if the leader sends a message this long after the evidence, it is alive.
	hintRefuted = 250 * time.Millisecond
	// hintSilence is how long the leader must also have been silent, in tenths of the heartbeat timeout. A leader that
	// is alive sends a heartbeat at least every two tenths.
	hintSilence = 3
)

// HintLeaderDead reports evidence that the process of the named node is gone: a refused or reset connection, not
// only silence. If the node is the Raft leader, this follower starts an election instead of waiting for one to two
// heartbeat timeouts. It does so only if a majority of the voters misses the leader too, and the leader does not answer
// on another connection. HintLeaderDead returns immediately.
func (m *Meta) HintLeaderDead(name vtop.NodeName) {
	select {
	case m.hints <- name:
	default:
	}
}

func (m *Meta) hintLoop(s *server) {
	var last uint64
	var at time.Time
	for {
		select {
		case <-m.ctx.Done():
			return
		case name := <-m.hints:
			_, id := s.raft.LeaderWithID()
			term := s.raft.CurrentTerm()
			if id == "" || serverName(id) != name || id == m.db().serverID || term == last && time.Since(at) < hintGap {
				continue
			}
			if m.electEarly(s, id) {
				last, at = term, time.Now()
			}
		}
	}
}

// electEarly watches a leader whose process may be gone, and reports whether this server started an election. If
// another server has a longer log, that election fails, and the other server starts the next one when its turn comes.
func (m *Meta) electEarly(s *server, leader raft.ServerID) (started bool) {
	w := &leaderWatch{m: m, s: s, leader: leader, start: time.Now(), term: s.raft.CurrentTerm()}
	leads, forget := m.askLeader(leader)
	defer forget()
	for time.Since(w.start) < hintFor && wait.Sleep(m.ctx, hintPulse) == nil && !w.settled(leads) {
		switch {
		case !w.gone:
		case w.turn.IsZero():
			if m.majorityMissesLeader(s, leader) {
				w.turn = time.Now().Add(time.Duration(m.rank(s, leader)) * hintStagger)
			}
		case w.mayStartElection():
			m.log.Info("the Raft leader's process is gone: starting an election", "leader", serverName(leader))
			return s.witness.startElection(m.leaderLease())
		}
	}
	return false
}

// leaderWatch is the state of electEarly.
type leaderWatch struct {
	m      *Meta
	s      *server
	leader raft.ServerID
	start  time.Time
	// gone is set once the leader has failed to confirm that it leads.
	gone bool
	// turn is when this follower may start an election. It is zero until a majority misses the leader.
	turn time.Time
	// term is the last known term, and voted is when this server voted in it.
	term  uint64
	voted time.Time
}

// settled reports whether there is a leader: the old one is alive, or another one was elected.
func (w *leaderWatch) settled(leads <-chan bool) bool {
	select {
	case lives := <-leads:
		if lives {
			w.m.log.Info("lost a connection to the Raft leader, but it still leads: no election", "leader", serverName(w.leader))
			return true
		}
		w.gone = true
	default:
	}
	if _, now := w.s.raft.LeaderWithID(); now != "" && now != w.leader {
		return true
	}
	if now := w.s.raft.CurrentTerm(); now > w.term && w.m.db().votedIn(now) {
		w.term, w.voted = now, time.Now()
	}
	return w.s.raft.State() == raft.Leader || w.s.raft.LastContact().After(w.start.Add(hintRefuted))
}

// mayStartElection reports whether this server may start an election now. Two servers that do so at the same time would
// split the vote, and a server that has voted waits for the result.
func (w *leaderWatch) mayStartElection() bool {
	return w.s.raft.State() == raft.Follower && time.Since(w.voted) >= w.m.leaderLease() && !time.Now().Before(w.turn)
}

// hintSilent returns how long the leader must have been silent.
func (m *Meta) hintSilent() time.Duration { return m.cfg.HeartbeatTimeout * hintSilence / 10 }

// askLeader asks the server, on another connection than Raft's, whether it leads and still has a majority and a
// working disk. If there is no answer within hintSilent, the result is false. forget cancels the request and
// waits for its end.
func (m *Meta) askLeader(id raft.ServerID) (leads <-chan bool, forget func()) {
	ctx, cancel := context.WithTimeout(m.ctx, m.hintSilent())
	answer, done := make(chan bool, 1), make(chan struct{})
	go func() {
		defer close(done)
		p, ok := m.lookup(id)
		if !ok {
			answer <- false
			return
		}
		_, err := transport.ReadIndex.CallAt(ctx, m.cfg.Peers, p.target(), &peerpb.ReadIndexRequest{})
		answer <- err == nil
	}()
	return answer, func() { cancel(); <-done }
}

// votedIn reports whether this Raft server has voted in the term.
func (s *stores) votedIn(term uint64) bool {
	t, err := s.votes.GetUint64(lastVoteTermKey)
	return err == nil && t == term
}

// HasLeaderContact reports whether this server is the Raft leader, or has had a message from it within hintSilent.
func (m *Meta) HasLeaderContact() bool {
	s := m.server.Load()
	return s != nil && (s.raft.State() == raft.Leader || time.Since(s.raft.LastContact()) < m.hintSilent())
}

// majorityMissesLeader reports whether this voter and enough others for a majority have no contact with the leader. It
// replaces Raft's pre-vote: a server that can't win, or that alone has lost the leader, must not increase the term.
func (m *Meta) majorityMissesLeader(s *server, leader raft.ServerID) bool {
	servers, _ := s.configuration()
	voters := votersOf(servers)
	if m.HasLeaderContact() || !slices.ContainsFunc(voters, func(v raft.Server) bool { return v.ID == m.db().serverID }) {
		return false
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.leaderLease())
	defer cancel()
	var missing atomic.Int32
	majority := int32(len(voters)/2 + 1)
	inParallel(len(voters), func(i int) {
		if voters[i].ID == leader {
			return
		}
		if r := m.probe(ctx, voters[i].ID); r.alive && !r.leaderContact && missing.Add(1) == majority {
			cancel() // don't wait for a silent voter
		}
	})
	return missing.Load() >= majority
}

// rank returns this server's position among the voters without the leader.
func (m *Meta) rank(s *server, leader raft.ServerID) int {
	n := 0
	for _, o := range m.otherVoters(s) {
		if o.ID != leader && o.ID < m.db().serverID {
			n++
		}
	}
	return n
}
