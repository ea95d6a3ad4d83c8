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
	// hintFor is how long this node acts on evidence that the leader is dead.
	hintFor = 3 * time.Second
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
// heartbeat timeouts. It does so only if a majority of the voters has lost contact with the leader, and the leader does
// not answer on another connection. HintLeaderDead returns immediately.
func (m *Meta) HintLeaderDead(name vtop.NodeName) {
	select {
	case m.hints <- name:
	default:
	}
}

func (m *Meta) hintLoop(s *server) {
	for {
		select {
		case <-m.ctx.Done():
			return
		case name := <-m.hints:
			if _, id := s.raft.LeaderWithID(); id != "" && serverName(id) == name && id != m.db().serverID {
				leads, forget := m.askLeader(id)
				m.electEarly(s, id, leads)
				forget()
			}
		}
	}
}

// electEarly watches a leader whose process may be gone, and reports whether this server started an election. leads
// delivers the result of askLeader. If another server has a longer log, the election fails, and that server starts the
// next one when its turn comes.
func (m *Meta) electEarly(s *server, leader raft.ServerID, leads <-chan bool) (started bool) {
	start, term := time.Now(), s.raft.CurrentTerm()
	if <-leads {
		m.log.Info("lost a connection to the Raft leader, but it still leads: no election", "leader", serverName(leader))
		return false
	}
	var turn time.Time // zero until a majority has lost contact with the leader
	for time.Since(start) < hintFor && wait.Sleep(m.ctx, hintPulse) == nil && !s.settled(leader, start) {
		switch now := time.Now(); {
		case turn.IsZero():
			if m.majorityLostContact(s, leader) {
				turn = time.Now().Add(time.Duration(m.rank(s, leader)) * hintStagger)
			}
		case s.raft.CurrentTerm() > term: // another server has started an election: give it time to win
			term = s.raft.CurrentTerm()
			if later := now.Add(hintStagger); later.After(turn) {
				turn = later
			}
		case !now.Before(turn) && s.raft.State() == raft.Follower && !m.HasLeaderContact():
			m.log.Info("the Raft leader's process is gone: starting an election", "leader", serverName(leader))
			return s.witness.startElection(m.leaderLease())
		}
	}
	return false
}

// settled reports whether the old leader has proved to be alive since start, another one was elected, or this server
// has voted for another one.
func (s *server) settled(old raft.ServerID, start time.Time) bool {
	_, now := s.raft.LeaderWithID()
	return now != "" && now != old || s.raft.LastContact().After(start.Add(hintRefuted))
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

// HasLeaderContact reports whether this server is the Raft leader, or has had a message from it within hintSilent. Raft
// also counts a vote that this server has granted as such a message.
func (m *Meta) HasLeaderContact() bool {
	s := m.server.Load()
	return s != nil && (s.raft.State() == raft.Leader || time.Since(s.raft.LastContact()) < m.hintSilent())
}

// majorityLostContact reports whether a majority of the voters, including this one, has lost contact with the leader.
// It replaces Raft's pre-vote: a server that can't win, or that alone has lost the leader, must not increase the term.
func (m *Meta) majorityLostContact(s *server, leader raft.ServerID) bool {
	servers, _ := s.configuration()
	voters := votersOf(servers)
	if m.HasLeaderContact() || !slices.ContainsFunc(voters, func(v raft.Server) bool { return v.ID == m.db().serverID }) {
		return false
	}
	return m.majorityOf(voters, leader, func(r probeResult) bool { return !r.leaderContact })
}

// OthersFormMajority reports whether enough other voters answer to elect a leader without this server's vote.
// Only a leader may call it.
func (m *Meta) OthersFormMajority() bool {
	servers, _ := m.server.Load().configuration()
	return m.majorityOf(votersOf(servers), m.db().serverID, func(probeResult) bool { return true })
}

// majorityOf probes all voters but one. It returns true as soon as a majority of all voters has answered and counts.
func (m *Meta) majorityOf(voters []raft.Server, except raft.ServerID, counts func(probeResult) bool) bool {
	ctx, cancel := context.WithTimeout(m.ctx, m.leaderLease())
	defer cancel()
	var count atomic.Int32
	majority := int32(len(voters)/2 + 1)
	inParallel(len(voters), func(i int) {
		if voters[i].ID == except {
			return
		}
		if r := m.probe(ctx, voters[i].ID); r.alive && counts(r) {
			if count.Add(1) == majority {
				cancel()
			}
		}
	})
	return count.Load() >= majority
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
