package meta

import (
	"testing"

	"github.com/hashicorp/raft"
)

// elect makes a voter the leader.
func (w *world) elect(b *box) {
	w.t.Helper()
	w.until(string(b.name)+" leads", func() bool {
		if !b.meta.IsLeader() && w.logsAreEqual() && w.leader() != b {
			b.meta.server.Load().StartElection(patience)
			w.until("a new leader", func() bool { return b.meta.server.Load().Raft.State() != raft.Candidate })
		}
		return b.meta.IsLeader()
	})
}

func (w *world) logsAreEqual() bool {
	last := w.leader().meta.server.Load().LastEntry()
	for _, b := range w.boxes {
		if b.meta.server.Load().LastEntry() != last {
			return false
		}
	}
	return true
}

// A former leader has had connections to a voter that has restarted since. It needs that voter's vote when the leader
// dies, and must get it in the first election.
func TestMeta_RestartedVoterCostsNoElection(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	leader, candidate, restarted := w.box("a"), w.box("b"), w.box("c")
	w.elect(candidate)
	w.elect(leader)
	restarted.kill()
	restarted.start()
	w.joined("c")
	w.wantVoters("a b c")
	leader = w.leader()
	if leader == candidate {
		t.Skip("did not run: a busy machine has caused another election")
	}
	w.disableTimeouts(leader)
	w.until("equal logs", w.logsAreEqual)
	term := leader.meta.Term()
	_ = leader.mux.Close() // it cannot vote any more
	candidate.meta.server.Load().StartElection(patience)
	leader.kill()

	if got := w.leader().meta.Term(); got != term+1 {
		t.Errorf("the new leader has term %d, want %d", got, term+1)
	}
}
