package meta

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
)

// These tests run the real hashicorp/raft where it does less than its API suggests.

// The leader reaches only a non-voter, so the two other voters could elect another leader.
func TestVerifyLeader_NonVotersDoNotCount(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, func(cfg *Config) { cfg.HeartbeatTimeout *= 2 })
	w.startVoters("a", "b", "c")
	cables["d"] = &cable{}
	w.addBox("d").start()
	w.joined("d")
	libraryConfirms := func() bool {
		for _, c := range cables {
			c.heal()
		}
		var leader *box
		w.until("all nodes to follow a verified leader", func() bool {
			leader = w.leader()
			return leader.meta.VerifyLeader(t.Context()) == nil && len(leader.meta.RaftServers()) == 4 &&
				w.box("d").meta.CatchUp(t.Context()) == nil
		})
		for name, c := range cables {
			if name != leader.name && name != "d" {
				c.sever()
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if leader.meta.VerifyLeader(ctx) == nil {
			t.Fatal("the leadership was confirmed by one of three voters")
		}
		return leader.meta.server.Load().Raft.VerifyLeader().Error() == nil
	}
	// On a slow machine, the leader can step down before it is asked. That attempt shows nothing.
	w.until("the library to count the non-voter", libraryConfirms)
}

// A change that was decided for one configuration must not be applied to another. The index of the configuration is
// found in the log, in a snapshot, and after a restart.
func TestChange_NeedsTheConfigurationThatItWasDecidedFor(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a")
	a := w.box("a")
	add := func(id raft.ServerID) change {
		return change{kind: addNonvoter, server: id, addr: raftdb.ServerAddress(id, a.peer)}
	}
	for _, stage := range []struct {
		name    raft.ServerID
		prepare func()
	}{
		{"log", func() {}},
		{"snapshot", func() {
			if _, err := w.createTopic(a, "t"); err != nil || !a.meta.server.Load().Snapshot(t.Context()) {
				t.Fatalf("no snapshot: %v", err)
			}
		}},
		{"restart", func() { a.stop(); a.start(); w.joined("a") }},
	} {
		stage.prepare()
		s := w.leader().meta.server.Load()
		before := s.Servers()
		index, err := s.ConfigurationIndex(before)
		if err != nil {
			t.Fatalf("%s: %v", stage.name, err)
		}
		if got := s.Raft.GetConfiguration().Index(); got != 0 {
			t.Errorf("the library now reports the index %d: use it instead of ConfigurationIndex", got)
		}
		if err := add(stage.name).apply(s, before); err != nil {
			t.Fatalf("%s: a change of the latest configuration: %v", stage.name, err)
		}
		if err := add("stale").apply(s, before); !errors.Is(err, raftnode.ErrConfigurationChanged) {
			t.Errorf("%s: a change of the previous configuration: got %v", stage.name, err)
		}
		if add("stale").propose(s.Raft, index).Error() == nil ||
			slices.ContainsFunc(s.Servers(), func(s raft.Server) bool { return s.ID == "stale" }) {
			t.Fatalf("%s: Raft accepted a change for the previous index %d", stage.name, index)
		}
	}
}
