package meta

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// raftFailures counts the failed calls to one node that Raft logs.
type raftFailures struct {
	node                string
	appends, heartbeats atomic.Int64
}

func (f *raftFailures) Accept(_ string, _ hclog.Level, msg string, args ...any) {
	switch {
	case len(args) < 2 || !strings.Contains(fmt.Sprint(args[1]), f.node):
	case msg == "failed to appendEntries to":
		f.appends.Add(1)
	case msg == "failed to heartbeat to":
		f.heartbeats.Add(1)
	}
}

// Raft doubles its pause after each failed append, so the number of failures decides how long a returning node waits.
func TestUnreachable_RaftDoesNotBackOffFromAStoppedNode(t *testing.T) {
	t.Parallel()
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard})
	w := newWorld(t, 3, "n1", "n2", "n3")
	w.tune = func(c *Config) { c.Log = log }
	w.startVoters("n1", "n2", "n3")
	leader, away := w.leader(), w.box("n1")
	if away == leader {
		away = w.box("n2")
	}
	term := leader.meta.server.Load().Raft.CurrentTerm
	firstTerm := term()
	failed := &raftFailures{node: string(away.name)}
	log.RegisterSink(failed)

	away.kill()
	w.until("12 failed heartbeats", func() bool { return failed.heartbeats.Load() >= 12 })
	// One append may fail while the last heartbeat succeeds, and one more is reported when a term ends.
	if got, most := failed.appends.Load(), 2*int64(term()-firstTerm+1); got > most {
		t.Errorf("Raft has counted %d failed appends, expected at most %d", got, most)
	}
	away.start()
	w.joined(string(away.name))
}
