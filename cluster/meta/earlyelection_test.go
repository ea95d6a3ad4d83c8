package meta

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
)

// disableTimeouts waits until the followers know the leader, and sets their Raft timeouts to an hour. Then only
// ElectEarly can start an election.
func (w *world) disableTimeouts(leader *box) (followers []*box) {
	for _, b := range w.boxes {
		if b == leader {
			continue
		}
		r := b.meta.server.Load().Raft
		w.until("all follow the leader", func() bool {
			name, _ := b.meta.LeaderName()
			return name == leader.name && r.State() == raft.Follower // a candidate can know the leader too
		})
		c := r.ReloadableConfig()
		c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour
		if err := r.ReloadConfig(c); err != nil {
			w.t.Fatal(err)
		}
		followers = append(followers, b)
	}
	return followers
}

// hintUntilElection repeats the hint, as the heartbeats of a node do, until a follower's term is greater than term.
func (w *world) hintUntilElection(followers []*box, dead *box, term uint64) {
	w.t.Helper()
	w.until("an election", func() bool {
		for _, b := range followers {
			if b.meta.Term() > term {
				return true
			}
			b.meta.HintLeaderDead(dead.name)
		}
		return false
	})
}

// untilPollIsBusy waits until another voter reports a leader or an election to m. The state of m itself does not count.
func (w *world) untilPollIsBusy(m *Meta, leader raft.ServerID) {
	w.t.Helper()
	s := m.server.Load()
	w.until("another voter reports a leader or an election", func() bool {
		if m.HasLeaderContact() {
			return false
		}
		c, _ := s.Poll([]raft.ServerID{leader})
		return c.Busy && s.Raft.State() == raft.Follower
	})
}

func TestMeta_DeadLeaderCausesAnElectionBeforeRaftsTimeout(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	old := w.leader()
	followers, term := w.disableTimeouts(old), old.meta.Term()
	old.kill()
	w.hintUntilElection(followers, old, term)
}

// The followers have voted in a new term, but the winner dies before its first message.
func TestMeta_DeadWinnerCausesAnElectionBeforeRaftsTimeout(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	winner := w.leader()
	followers, term := w.disableTimeouts(winner), winner.meta.Term()+1
	vote := &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(winner.meta.db().ServerID),
			Addr: []byte(winner.peer)},
		Term: term, LastLogTerm: term, LeadershipTransfer: true,
	}
	for _, b := range followers {
		answer := make(chan raft.RPCResponse, 1)
		if !b.meta.server.Load().Deliver(raft.RPC{Command: vote, RespChan: answer}, patience) {
			t.Fatal("Raft did not take the vote request")
		}
		<-answer
	}
	winner.kill()
	w.hintUntilElection(followers, winner, term)
}

func TestMeta_ElectionTimeoutIsResetWhenThereIsALeader(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	r := w.leader().meta.server.Load().Raft
	c := r.ReloadableConfig()
	c.ElectionTimeout = time.Hour
	if err := r.ReloadConfig(c); err != nil {
		t.Fatal(err)
	}
	w.until("the usual timeout", func() bool { return r.ReloadableConfig().ElectionTimeout == c.HeartbeatTimeout })
}

func TestServer_LastEntry(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	s := w.leader().meta.server.Load()
	w.until("the leader's last entry is of its term", func() bool {
		return s.LastEntry() == raftnode.LogEntry{Term: s.Raft.CurrentTerm(), Index: s.Raft.LastIndex()}
	})
}

// One follower is a candidate whose vote requests are late. The other must not start an election in the same term.
func TestMeta_NoEarlyElectionWhileAnotherRuns(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	old := w.leader()
	followers, id := w.disableTimeouts(old), old.meta.db().ServerID
	candidate, other := followers[0].meta.server.Load(), followers[1].meta
	cables[followers[0].name].sever()
	candidate.StartElection(time.Minute)
	w.until("a candidate", func() bool { return candidate.Raft.State() == raft.Candidate })
	old.kill()
	s, term := other.server.Load(), other.Term()
	w.untilPollIsBusy(other, id)
	if s.ElectEarly(id) || other.Term() != term {
		t.Fatal("a second election splits the vote")
	}
}

// M6: to a follower whose connections with the leader are all reset, the leader's process seems to be gone. The other
// follower still has contact with the leader.
func TestMeta_FollowerThatAloneLostTheLeaderStartsNoElection(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	leader, victim := w.leaderAndFollower()
	m := victim.meta
	w.disableTimeouts(leader)
	cables[victim.name].deafen()
	s, id := m.server.Load(), leader.meta.db().ServerID
	w.untilPollIsBusy(m, id)
	if s.ElectEarly(id) {
		t.Fatal("the victim started an election without a pre-vote")
	}
}

func TestMeta_OthersFormMajority(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	leader, other := w.leaderAndFollower()
	w.until("both others answer", leader.meta.OthersFormMajority)
	other.kill()
	if leader.meta.OthersFormMajority() {
		t.Fatal("one of three voters counts as a majority")
	}
}

// Two servers start an early election in the same term. The library keeps the loser a candidate until its election
// times out, although it already names the winner as its leader. disableTimeouts must wait for that.
func TestMeta_LoserOfAnEarlyElectionBecomesAFollower(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	old, loser := w.leaderAndFollower()
	term, line := old.meta.Term(), cables[loser.name]
	line.sever()
	tries := line.tries.Load()
	loser.meta.server.Load().StartElection(patience)
	w.until("its vote requests to fail", func() bool { return line.tries.Load() >= tries+2 })
	for _, b := range w.boxes {
		if b != old && b != loser {
			b.meta.server.Load().StartElection(patience)
		}
	}
	w.until("a leader in a later term", func() bool { return old.meta.Term() > term && w.leader().meta.Term() > term })
	line.heal()
	for _, b := range w.disableTimeouts(w.leader()) {
		if state := b.meta.server.Load().Raft.State(); state != raft.Follower {
			t.Errorf("%s is a %s, want a follower", b.name, state)
		}
	}
}
