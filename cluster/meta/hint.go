package meta

import (
	"cmp"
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
	// hintStagger is the delay between the turns of two followers, and the time limit of a poll. If two start an
	// election at the same time, they split the vote, which costs an election timeout.
	hintStagger = 150 * time.Millisecond
	// hintRefuted: if the leader sends a message this long after the evidence, it is alive.
	hintRefuted = 250 * time.Millisecond
	// hintSilence is how long the leader must also have been silent, in tenths of the heartbeat timeout. A leader that
	// is alive sends a heartbeat at least every two tenths.
	hintSilence = 3
)

// HintLeaderDead reports evidence that the process of the named node is gone: a refused or reset connection, not
// only silence. If the node is the Raft leader, this follower starts an election instead of waiting for one to two
// heartbeat timeouts. It also does so if it knows no leader, because the node may have died just after winning an
// election. HintLeaderDead returns immediately.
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
			switch _, id := s.raft.LeaderWithID(); {
			case id == "":
				m.electEarly(s, id)
			case serverName(id) != name || id == m.db().serverID:
			case m.stillLeads(id):
				m.log.Info("lost a connection to the Raft leader, but it still leads: no election", "leader", name)
			default:
				m.electEarly(s, id)
			}
		}
	}
}

// electEarly watches the voters while the leader is silent, and reports whether this server started an election.
// leader is empty if this server knows none.
func (m *Meta) electEarly(s *server, leader raft.ServerID) (started bool) {
	start := time.Now()
	var free time.Time // since when no voter has had a leader or a candidate; zero if one has
	for time.Since(start) < hintFor && wait.Sleep(m.ctx, hintPulse) == nil && !s.settled(leader, start) {
		if m.HasLeaderContact() || s.raft.State() != raft.Follower {
			free = time.Time{}
			continue
		}
		switch c := m.poll(s, leader); {
		case c.busy:
			free = time.Time{}
		case !c.canWin:
			free = time.Time{}
			_ = wait.Sleep(m.ctx, hintStagger) // this can last for hours; the loop notices a shutdown
		default:
			free = cmp.Or(free, time.Now())
			if time.Since(free) >= time.Duration(c.rank)*hintStagger && !m.HasLeaderContact() {
				m.log.Info("a Raft voter's process is gone and no leader answers: starting an election")
				return s.witness.startElection(m.leaderLease())
			}
		}
	}
	return false
}

// settled reports whether the old leader has proved to be alive since start, or another one was elected.
func (s *server) settled(old raft.ServerID, start time.Time) bool {
	contact := s.raft.LastContact() // read first: a vote clears the leader, and then counts as contact
	_, now := s.raft.LeaderWithID()
	return now != "" && (now != old || contact.After(start.Add(hintRefuted)))
}

// hintSilent returns how long the leader must have been silent.
func (m *Meta) hintSilent() time.Duration { return m.cfg.HeartbeatTimeout * hintSilence / 10 }

// stillLeads asks the server, on another connection than Raft's, whether it leads and still has a majority and a
// working disk. If there is no answer within hintSilent, the result is false.
func (m *Meta) stillLeads(id raft.ServerID) bool {
	p, ok := m.lookup(id)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.hintSilent())
	defer cancel()
	_, err := transport.ReadIndex.CallAt(ctx, m.cfg.Peers, p.target(), &peerpb.ReadIndexRequest{})
	return err == nil
}

// HasLeaderContact reports whether this server is the Raft leader, or has had a message from it within hintSilent. Raft
// also counts a vote that this server has granted as such a message.
func (m *Meta) HasLeaderContact() bool {
	s := m.server.Load()
	return s != nil && (s.raft.State() == raft.Leader || time.Since(s.raft.LastContact()) < m.hintSilent())
}

// poll asks all other voters except the leader how an election would go. It replaces Raft's pre-vote: a server that
// can't win, or that alone has lost the leader, must not increase the term.
func (m *Meta) poll(s *server, leader raft.ServerID) chances {
	ctx, cancel := context.WithTimeout(m.ctx, hintStagger)
	defer cancel()
	servers, _ := s.configuration()
	voters, self := votersOf(servers), m.db().serverID
	position := slices.IndexFunc(voters, func(v raft.Server) bool { return v.ID == self })
	if position < 0 {
		return chances{}
	}
	answers := make([]probeResult, len(voters))
	inParallel(len(voters), func(i int) {
		if id := voters[i].ID; id != leader && id != self {
			answers[i] = m.probe(ctx, id)
		}
	})
	answers[position].logEnd = s.raft.LastIndex()
	return chancesOf(position, answers)
}

// chances says whether and when a voter may start an election.
type chances struct {
	// busy: a voter still has a leader, or an election is running. Starting another one would split the vote.
	busy bool
	// canWin: a majority of the voters is running and has no longer log than this one.
	canWin bool
	// rank is the number of running voters whose turn comes first: those with a longer log, then those that are earlier
	// in the configuration.
	rank int
}

// chancesOf judges the answers of all voters for the one at position self. A voter that did not answer has logEnd 0.
func chancesOf(self int, answers []probeResult) (c chances) {
	votes, own := 0, answers[self].logEnd
	for i, a := range answers {
		c.busy = c.busy || a.leaderContact || a.candidate
		if a.logEnd > 0 && a.logEnd <= own {
			votes++
		}
		if a.logEnd > own || a.logEnd == own && i < self {
			c.rank++
		}
	}
	c.canWin = votes > len(answers)/2
	return c
}

// OthersFormMajority reports whether enough other voters answer to elect a leader without this server's vote. It
// returns as soon as they have. Only a leader may call it.
func (m *Meta) OthersFormMajority() bool {
	ctx, cancel := context.WithTimeout(m.ctx, m.leaderLease())
	defer cancel()
	others := m.otherVoters(m.server.Load())
	majority := int32((len(others)+1)/2 + 1)
	var count atomic.Int32
	inParallel(len(others), func(i int) {
		if m.probe(ctx, others[i].ID).alive && count.Add(1) == majority {
			cancel()
		}
	})
	return count.Load() >= majority
}
