package meta

import (
	"testing"
	"time"
)

// Raft's own timeouts are an hour here, so only electEarly can start an election.
func TestMeta_DeadLeaderCausesAnElectionBeforeRaftsTimeout(t *testing.T) {
	w := newCluster(t, "a", "b", "c")
	old := w.leader()
	for _, b := range w.boxes {
		if b == old {
			continue
		}
		w.until("all follow the leader", func() bool { name, _ := b.meta.LeaderName(); return name == old.name })
		r := b.meta.server.Load().raft
		c := r.ReloadableConfig()
		c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour
		if err := r.ReloadConfig(c); err != nil {
			t.Fatal(err)
		}
	}
	term := old.meta.Term()
	old.kill()
	w.until("an election", func() bool {
		for _, b := range w.boxes {
			if b == old {
				continue
			}
			if b.meta.Term() > term {
				return true
			}
			b.meta.HintLeaderDead(old.name) // on a busy machine, the other voter may have answered too late
		}
		return false
	})
}

// M6: to a follower whose connections with the leader are all reset, the leader's process seems to be gone. The other
// follower still has contact with the leader.
func TestMeta_FollowerThatAloneLostTheLeaderStartsNoElection(t *testing.T) {
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	leader, victim := w.leaderAndFollower()
	m := victim.meta
	w.until("the victim follows", func() bool { name, _ := m.LeaderName(); return name == leader.name })
	cables[victim.name].deafen()
	noAnswer := make(chan bool)
	close(noAnswer)
	if m.electEarly(m.server.Load(), leader.meta.db().serverID, noAnswer) {
		t.Fatal("the victim started an election without a pre-vote")
	}
}

func TestMeta_OthersFormMajority(t *testing.T) {
	w := newCluster(t, "a", "b", "c")
	leader, other := w.leaderAndFollower()
	w.until("both others answer", leader.meta.OthersFormMajority)
	other.kill()
	if leader.meta.OthersFormMajority() {
		t.Fatal("one of three voters counts as a majority")
	}
}
