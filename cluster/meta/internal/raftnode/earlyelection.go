package raftnode

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/internal/base/parallel"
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
func (n *Node) HintLeaderDead(name vtop.NodeName) {
	select {
	case n.hints <- name:
	default:
	}
}

func (n *Node) hintLoop() {
	n.electFirst()
	for {
		select {
		case <-n.ctx.Done():
			return
		case name := <-n.hints:
			switch _, id := n.Raft.LeaderWithID(); {
			case id == "":
				n.ElectEarly(id)
			case raftdb.ServerName(id) != name || id == n.id: // the hint is not about a leader that we follow
			case n.stillLeads(id):
				n.log.Info("lost a connection to the Raft leader, but it still leads: no election", "leader", name)
			default:
				n.ElectEarly(id)
			}
		}
	}
}

// electFirst starts the first election of a new cluster as soon as a majority of its founders runs. Only the first
// founder does so: they all start at the same moment, and a second candidate would ignore the winner for a timeout.
func (n *Node) electFirst() {
	if len(n.cfg.Founders) == 0 || n.cfg.Founders[0].ID != n.id {
		return
	}
	for start := time.Now(); time.Since(start) < hintFor && n.Raft.CurrentTerm() == 1; {
		if c, _ := n.Poll(nil); c.canWin && !c.Busy {
			n.log.Info("starting the first Raft election")
			n.StartElection(n.leaderLease())
			return
		}
		if wait.Sleep(n.ctx, hintPulse) != nil {
			return
		}
	}
}

// ElectEarly polls the voters for up to hintFor, and starts an election when it is this server's turn. It reports
// whether it did. leader is empty if this server knows none.
func (n *Node) ElectEarly(leader raft.ServerID) (started bool) {
	start, skip := time.Now(), []raft.ServerID{leader}
	waiting := start // since when every poll has allowed an election
	for time.Since(start) < hintFor && wait.Sleep(n.ctx, hintPulse) == nil && !n.hasLeaderSince(leader, start) {
		c, late := n.Poll(skip)
		switch {
		case len(late) > 0 && leader == "": // one of them may be a leader that is only slow
		case len(late) > 0: // the other answers are old by now: poll again without the late voters
			skip = append(skip, late...)
		case c.Busy:
		case !c.canWin:
			skip = skip[:1]
			_ = wait.Sleep(n.ctx, pollTimeout) // poll less often: hints arrive for as long as a majority is down
		case time.Since(waiting) < time.Duration(c.rank)*hintStagger:
			continue
		default:
			n.log.Info("starting a Raft election early: a voter is down and no leader answers")
			return n.StartElection(n.leaderLease())
		}
		waiting = time.Now()
	}
	return false
}

// StartElection passes Raft the message with which a leader transfers its leadership. Raft then starts an election
// without a pre-vote, and other servers vote even if they still consider the old leader alive. It reports false
// if Raft did not take the message within the timeout.
func (n *Node) StartElection(timeout time.Duration) bool {
	n.AdaptElectionTimeout() // Raft reads it when the election starts
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return n.Deliver(raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}, timeout)
}

// Deliver passes Raft a request as if another server had sent it. It reports false if Raft did not take the request
// within the timeout.
func (n *Node) Deliver(rpc raft.RPC, timeout time.Duration) bool {
	select {
	case n.trans.in <- rpc:
		return true
	case <-time.After(timeout):
		return false
	}
}

// hasLeaderSince reports whether the old leader has proved to be alive since start, or another one was elected.
func (n *Node) hasLeaderSince(old raft.ServerID, start time.Time) bool {
	// Granting a vote clears the leader and then updates LastContact. In the other order, a vote could be mistaken for a
	// message from the old leader.
	contact := n.Raft.LastContact()
	_, now := n.Raft.LeaderWithID()
	return now != "" && (now != old || contact.After(start.Add(hintRefuted)))
}

// hintSilent returns how long the leader must have been silent.
func (n *Node) hintSilent() time.Duration { return n.cfg.HeartbeatTimeout * hintSilence / 10 }

// stillLeads asks the server, on another connection than Raft's, whether it leads and still has a majority and a
// working disk. If there is no answer within hintSilent, the result is false.
func (n *Node) stillLeads(id raft.ServerID) bool {
	to, ok := n.cfg.Lookup(id)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.hintSilent())
	defer cancel()
	_, err := transport.ReadIndex.CallAt(ctx, n.cfg.Calls, to, &peerpb.ReadIndexRequest{})
	return err == nil
}

// HasLeaderContact reports whether this server is the Raft leader, or has had a message from it within hintSilent. Raft
// also counts a vote that this server has granted as such a message.
func (n *Node) HasLeaderContact() bool {
	return n.Raft.State() == raft.Leader || time.Since(n.Raft.LastContact()) < n.hintSilent()
}

// Poll asks the other voters, except those in skip, for their last log entry, and whether they have a leader or are a
// candidate. late lists the voters whose request timed out. The poll replaces Raft's pre-vote: a server that can't
// win, or that alone has lost the leader, must not increase the term.
func (n *Node) Poll(skip []raft.ServerID) (c Chances, late []raft.ServerID) {
	if n.HasLeaderContact() || n.Raft.State() != raft.Follower {
		return Chances{Busy: true}, nil
	}
	servers := n.Servers()
	voters := raftdb.VotersOf(servers)
	self := slices.IndexFunc(voters, func(v raft.Server) bool { return v.ID == n.id })
	if self < 0 {
		return Chances{}, nil
	}
	ctx, cancel := context.WithTimeout(n.ctx, pollTimeout)
	defer cancel()
	answers, timedOut := make([]ServerStatus, len(voters)), make([]bool, len(voters))
	parallel.ForPeers(len(voters), func(i int) {
		if i != self && !slices.Contains(skip, voters[i].ID) {
			answers[i] = n.Probe(ctx, voters[i].ID)
			timedOut[i] = !answers[i].Answers && ctx.Err() != nil
		}
	})
	for i, v := range voters {
		if timedOut[i] {
			late = append(late, v.ID)
		}
	}
	answers[self] = ServerStatus{last: n.LastEntry(), leaderContact: n.HasLeaderContact()}
	return chancesOf(self, answers), late
}

// LogEntry identifies an entry of the Raft log. It is zero for a server that is not running.
type LogEntry struct{ Term, Index uint64 }

// compare orders logs by their last entries, as Raft does for a vote.
func (a LogEntry) compare(b LogEntry) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// LastEntry returns the last entry of the log, or of the snapshot if that is later. Only Raft's Stats has the terms.
func (n *Node) LastEntry() LogEntry {
	stats := n.Raft.Stats()
	number := func(key string) uint64 {
		value, _ := strconv.ParseUint(stats[key], 10, 64)
		return value
	}
	return LogEntry{
		Term:  max(number("last_log_term"), number("last_snapshot_term")),
		Index: max(number("last_log_index"), number("last_snapshot_index")),
	}
}

// Chances says whether and when a voter may start an election.
type Chances struct {
	// Busy: a voter still has a leader, or an election is running. Starting another one would split the vote.
	Busy bool
	// canWin: a majority of the voters, including this one, is running and would grant its vote.
	canWin bool
	// rank is the number of running voters whose turn comes first: those with a newer log, then those that are earlier
	// in the configuration.
	rank int
}

// chancesOf computes the chances of the voter at index self from the answers of all voters.
func chancesOf(self int, answers []ServerStatus) (c Chances) {
	votes := 0
	for i, a := range answers {
		c.Busy = c.Busy || a.leaderContact || a.candidate
		if a.last == (LogEntry{}) {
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
