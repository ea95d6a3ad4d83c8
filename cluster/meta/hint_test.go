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
