package meta

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// A follower that receives a snapshot keeps the end of its old log, so its log has a gap that the snapshot covers. All
// followers of a cluster can have one, for example after a migration, and then none of them could be rebuilt.
func TestMeta_GapBelowASnapshotIsNotDamage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	w.tune = func(cfg *Config) { cfg.TrailingLogs = 2 }
	w.startVoters("a", "b", "c")
	leader, follower := w.leaderAndFollower()
	id := follower.meta.db().ServerID
	follower.kill()
	for i := range 10 {
		if _, err := w.createTopic(leader, fmt.Sprint("t", i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := leader.meta.server.Load().Raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	follower.start()
	w.joined(string(follower.name))
	w.until("the follower has caught up", follower.meta.CaughtUp)
	db := follower.meta.db()
	first, _ := db.Bolt.FirstIndex()
	last, _ := db.Bolt.LastIndex()
	snapshots, _ := db.Snapshots.List()
	if len(snapshots) != 1 || first+5 > snapshots[0].Index || last <= snapshots[0].Index {
		t.Fatalf("the log has entries %d to %d, and the snapshots are %v: the test shows nothing", first, last, snapshots)
	}
	if _, err := w.createTopic(follower, "last"); err != nil {
		t.Fatal(err)
	}
	w.until("the follower has a later entry", func() bool { return follower.fsm.Applied() > last })
	follower.kill()

	reopened, err := raftdb.Open(db.Dir, follower.name, testLog(t))
	if err != nil {
		t.Fatal(err)
	}
	if first, _ = reopened.Bolt.FirstIndex(); reopened.ServerID != id || first != snapshots[0].Index+1 {
		t.Errorf("server %s has a log from %d on, expected server %s and the entries after the snapshot", reopened.ServerID,
			first, id)
	}
	if err := errors.Join(reopened.Bolt.DeleteRange(last, last), reopened.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := raftdb.Open(db.Dir, follower.name, testLog(t)); !errors.Is(err, raftdb.ErrDamaged) {
		t.Errorf("a gap above the snapshot: got %v, expected %v", err, raftdb.ErrDamaged)
	}
}
