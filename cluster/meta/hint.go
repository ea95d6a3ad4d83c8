package meta

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/parallel"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// hintFor is how long this node acts on evidence that the leader is dead.
	hintFor = 3 * time.Second
	// hintPulse is the time between two checks.
	hintPulse = 10 * time.Millisecond
	// hintStagger is the delay between the turns of two followers. If two start an election at the same time, they
	// split the vote, which costs an election timeout.
	hintStagger = 150 * time.Millisecond
	// pollTimeout is how long a poll waits for the answers of the voters.
	pollTimeout = 150 * time.Millisecond
	// hintRefuted: if the leader sends a message this long after the evidence, it is alive.
	hintRefuted = 250 * time.Millisecond
	// hintSilence is how long the leader must also have been silent, in tenths of the heartbeat timeout. A leader that
	// is alive sends a heartbeat at least every two tenths.
	hintSilence = 3
)

// HintLeaderDead reports evidence that the process of the named node is gone: a refused or reset connection, not
// only silence. If the node is the Raft leader, this follower starts an election instead of waiting for one to two
// heartbeat timeouts. If this server knows no leader, a hint about any node can start an election, because that node
// may have just won one. HintLeaderDead returns immediately.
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
			case raftdb.ServerName(id) != name || id == m.db().ServerID: // the hint is not about a leader that we follow
			case m.stillLeads(id):
				m.log.Info("lost a connection to the Raft leader, but it still leads: no election", "leader", name)
			default:
				m.electEarly(s, id)
			}
		}
	}
}

// electEarly polls the voters for up to hintFor, and starts an election when it is this server's turn. It reports
// whether it did. leader is empty if this server knows none.
func (m *Meta) electEarly(s *server, leader raft.ServerID) (started bool) {
	start, skip := time.Now(), []raft.ServerID{leader}
	waiting := start // since when every poll has allowed an election
	for time.Since(start) < hintFor && wait.Sleep(m.ctx, hintPulse) == nil && !s.settled(leader, start) {
		c, late := m.poll(s, skip)
		switch {
		case len(late) > 0 && leader == "": // one of them may be a leader that is only slow
		case len(late) > 0: // the other answers are old by now: poll again without the late voters
			skip = append(skip, late...)
		case c.busy:
		case !c.canWin:
			skip = skip[:1]
			_ = wait.Sleep(m.ctx, pollTimeout) // poll less often: hints arrive for as long as a majority is down
		case time.Since(waiting) < time.Duration(c.rank)*hintStagger:
			continue
		default:
			m.log.Info("starting a Raft election early: a voter is down and no leader answers")
			return s.witness.startElection(m.leaderLease())
		}
		waiting = time.Now()
	}
	return false
}

// settled reports whether the old leader has proved to be alive since start, or another one was elected.
func (s *server) settled(old raft.ServerID, start time.Time) bool {
	// Granting a vote clears the leader and then updates LastContact. In the other order, a vote could be mistaken for a
	// message from the old leader.
	contact := s.raft.LastContact()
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

// poll asks the other voters, except those in skip, for their last log entry, and whether they have a leader or are a
// candidate. late lists the voters whose request timed out. The poll replaces Raft's pre-vote: a server that can't
// win, or that alone has lost the leader, must not increase the term.
func (m *Meta) poll(s *server, skip []raft.ServerID) (c chances, late []raft.ServerID) {
	if m.HasLeaderContact() || s.raft.State() != raft.Follower {
		return chances{busy: true}, nil
	}
	servers := s.configuration()
	voters := raftdb.VotersOf(servers)
	self := slices.IndexFunc(voters, func(v raft.Server) bool { return v.ID == m.db().ServerID })
	if self < 0 {
		return chances{}, nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, pollTimeout)
	defer cancel()
	answers, timedOut := make([]probeResult, len(voters)), make([]bool, len(voters))
	parallel.Each(len(voters), func(i int) {
		if i != self && !slices.Contains(skip, voters[i].ID) {
			answers[i] = m.probe(ctx, voters[i].ID)
			timedOut[i] = !answers[i].alive && ctx.Err() != nil
		}
	})
	for i, v := range voters {
		if timedOut[i] {
			late = append(late, v.ID)
		}
	}
	answers[self] = probeResult{last: s.lastEntry(), leaderContact: m.HasLeaderContact()}
	return chancesOf(self, answers), late
}

// logEntry identifies an entry of the Raft log. It is zero for a server that is not running.
type logEntry struct{ term, index uint64 }

// compare orders logs by their last entries, as Raft does for a vote.
func (a logEntry) compare(b logEntry) int {
	return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index))
}

// lastEntry returns the last entry of the log, or of the snapshot if that is later. Only Raft's Stats has the terms.
func (s *server) lastEntry() logEntry {
	stats := s.raft.Stats()
	number := func(key string) uint64 {
		n, _ := strconv.ParseUint(stats[key], 10, 64)
		return n
	}
	return logEntry{
		term:  max(number("last_log_term"), number("last_snapshot_term")),
		index: max(number("last_log_index"), number("last_snapshot_index")),
	}
}

// chances says whether and when a voter may start an election.
type chances struct {
	// busy: a voter still has a leader, or an election is running. Starting another one would split the vote.
	busy bool
	// canWin: a majority of the voters, including this one, is running and would grant its vote.
	canWin bool
	// rank is the number of running voters whose turn comes first: those with a newer log, then those that are earlier
	// in the configuration.
	rank int
}

// chancesOf computes the chances of the voter at index self from the answers of all voters.
func chancesOf(self int, answers []probeResult) (c chances) {
	votes := 0
	for i, a := range answers {
		c.busy = c.busy || a.leaderContact || a.candidate
		if a.last == (logEntry{}) {
			continue
		}
		order := a.last.compare(answers[self].last)
		if order <= 0 {
			votes++
		}
		if order > 0 || (order == 0 && i < self) {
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
	voters := len(others) + 1
	majority := int32(voters/2 + 1)
	var count atomic.Int32
	parallel.Each(len(others), func(i int) {
		if m.probe(ctx, others[i].ID).alive && count.Add(1) == majority {
			cancel()
		}
	})
	return count.Load() >= majority
}
