package meta

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// snapshotFiles returns the files with this name in all snapshots of a Raft directory, the oldest first.
func snapshotFiles(t *testing.T, raftDir, name string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(raftDir, raftdb.SnapshotsName, "*", name))
	if err != nil || len(files) != raftdb.SnapshotsKept {
		t.Fatalf("%d snapshots have a %s, want %d (%v)", len(files), name, raftdb.SnapshotsKept, err)
	}
	return files
}

func flipMiddle(t *testing.T, file string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 0x10
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// Damaged snapshots of the metadata (E4, M3): either the node has everything that was committed, or it waits
// without Raft for other nodes that have it. It never continues with incomplete metadata, because it would treat
// missing objects as deleted.
func TestMeta_DamagedSnapshots(t *testing.T) {
	t.Parallel()
	const topics = 40
	newest := func(name string, damage func(*testing.T, string)) func(*testing.T, string) {
		return func(t *testing.T, dir string) { damage(t, snapshotFiles(t, dir, name)[raftdb.SnapshotsKept-1]) }
	}
	empty := func(t *testing.T, file string) {
		if err := os.Truncate(file, 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		what   string
		tail   uint64 // log entries that are kept after a snapshot
		damage func(*testing.T, string)
		stops  bool
	}{
		{"one bit of the newest, and the log replaces it", 1000, newest("state.bin", flipMiddle), false},
		{"one bit of the newest, and the log is too short", 1, newest("state.bin", flipMiddle), true},
		{"the newest is empty", 1, newest("state.bin", empty), true},
		{"the newest has an empty meta.json", 1, newest("meta.json", empty), true},
		{"one bit of each", 1, func(t *testing.T, dir string) {
			for _, file := range snapshotFiles(t, dir, "state.bin") {
				flipMiddle(t, file)
			}
		}, true},
		{"all are missing", 1, func(t *testing.T, dir string) {
			removeAll(t, filepath.Join(dir, raftdb.SnapshotsName))
		}, true},
	} {
		t.Run(c.what, func(t *testing.T) {
			w := newWorld(t, 1, "a")
			w.tune = func(cfg *Config) { cfg.TrailingLogs = c.tail }
			w.startAll("a")
			w.joined("a")
			a := w.box("a")
			for i := range topics {
				if _, err := w.createTopic(a, fmt.Sprint("t", i)); err != nil {
					t.Fatal(err)
				}
				if i%10 == 5 { // the last few are only in the log
					if err := a.meta.server.Load().Raft.Snapshot().Error(); err != nil {
						t.Fatal(err)
					}
				}
			}
			a.kill()
			c.damage(t, filepath.Join(a.disk.dir, "raft"))
			a.start()
			waits := func() bool { return contains(a.meta.Status(), "not taking part in Raft") }
			w.until("the complete state, or a node that waits", func() bool { return waits() || a.meta.CaughtUp() })
			if waits() != c.stops {
				t.Fatalf("%s; want it to wait: %v", a.meta.Status(), c.stops)
			}
			if !c.stops && a.fsm.State().TopicCount() != topics {
				t.Fatalf("continued with %d topics of %d", a.fsm.State().TopicCount(), topics)
			}
			if raft := a.meta.server.Load(); c.stops && raft != nil {
				t.Fatal("a node with damaged metadata takes part in Raft")
			}
		})
	}
}

// A leader without connections has proposals that no other node has. The others continue, and compact their logs
// beyond these entries. When the old leader is connected again, it gets a snapshot that contradicts its own
// entries, and still reaches the same state (M2).
func TestMeta_DivergentEntriesAndACompactedLogConverge(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, func(cfg *Config) { cfg.TrailingLogs = 1 })
	w.startVoters("a", "b", "c")
	old := w.leader()
	cables[old.name].sever()
	for i := range 10 {
		raw, err := fsm.Encode(&fsm.CreateTopic{ID: randomUUID(), Name: fmt.Sprint("ghost", i),
			Ranges: [][]vtop.NodeName{{old.name}}})
		if err != nil {
			t.Fatal(err)
		}
		old.meta.server.Load().Raft.Apply(raw, 0) // nobody waits for it
	}
	var next *box
	w.until("another leader", func() bool {
		for _, b := range w.boxes {
			if b != old && b.meta.IsLeader() {
				next = b
			}
		}
		return next != nil
	})
	for i := range 20 {
		if _, err := w.createTopic(next, fmt.Sprint("t", i)); err != nil {
			t.Fatal(err)
		}
	}
	if last, err := old.meta.db().Bolt.LastIndex(); err != nil || last <= old.fsm.Applied() {
		t.Fatalf("the test shows nothing: the old leader's log ends at %d (%v), applied %d", last, err, old.fsm.Applied())
	}
	for _, b := range w.boxes {
		if b != old {
			w.until("all applied at "+string(b.name), func() bool { return b.fsm.State().TopicCount() == 20 })
			if err := b.meta.server.Load().Raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
	}
	cables[old.name].heal()
	w.until("the old leader to have the others' state",
		func() bool { return old.fsm.State().Hash() == next.fsm.State().Hash() })
	if _, ok := old.fsm.State().TopicByName("ghost0"); ok {
		t.Error("a proposal that no majority had is in the state")
	}
	if out, err := w.createTopic(old, "after"); err != nil || out.Refusal != nil {
		t.Fatalf("a proposal of the old leader: %v %v", err, out.Refusal)
	}
}

// Node b has a new address. Node a lost its raft.db and returns at the address that b had when the cluster was
// bootstrapped. Raft would refuse a configuration in which two servers have the same address.
func TestMeta_NodeTakesTheFormerAddressOfAnother(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	a, b := w.box("a"), w.box("b")
	b.kill()
	a.kill()
	a.peer, b.peer = b.peer, transporttest.FreeAddr(t)
	b.start()
	w.joined("b")
	removeAll(t, a.disk.dir+"/raft")
	a.start()
	w.joined("a")
	w.wantVoters("a b c")
}

// Nodes are killed around the time of their snapshots, while topics are created through all of them (E5, M4). In
// the end every acknowledged topic is on every node, and nodes that have applied the same index have the same
// state.
func TestMeta_KillsAroundSnapshotsForgetNothing(t *testing.T) {
	t.Parallel()
	rounds := 6
	if testing.Short() {
		rounds = 3
	}
	w := newWorld(t, 3, "a", "b", "c")
	w.tune = func(cfg *Config) { cfg.TrailingLogs = 3 }
	w.startVoters("a", "b", "c")
	names := []string{"a", "b", "c"}
	var made []string
	for round := range rounds {
		victim, by := w.box(names[round%3]), w.box(names[(round+1)%3])
		var snapshots sync.WaitGroup
		snap := victim.meta.server.Load().Raft
		snapshots.Go(func() { _ = snap.Snapshot().Error() }) // it may end with the process
		for i := range 5 {
			name := fmt.Sprintf("t%d-%d", round, i)
			if _, err := w.createTopic(by, name); err == nil {
				made = append(made, name)
			}
			if i == 2 {
				victim.kill()
			}
		}
		snapshots.Wait()
		victim.start()
		w.joined(string(victim.name))
	}
	if len(made) < 3*rounds {
		t.Fatalf("only %d topics were made: the test shows nothing", len(made))
	}
	w.until("the same state everywhere", func() bool {
		first := w.box("a").fsm.State()
		for _, b := range w.boxes {
			if s := b.fsm.State(); s.Index() != first.Index() || s.Hash() != first.Hash() {
				return false
			}
		}
		return true
	})
	for _, b := range w.boxes {
		for _, name := range made {
			if _, ok := b.fsm.State().TopicByName(name); !ok {
				t.Errorf("%s forgot topic %s", b.name, name)
			}
		}
	}
}

func TestMeta_OrderlyStopWithManyRangesTakesASnapshot(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "a")
	w.startAll("a")
	w.joined("a")
	a := w.box("a")
	many := &fsm.CreateTopic{ID: randomUUID(), Name: "t", Ranges: slices.Repeat([][]vtop.NodeName{{"a"}}, snapshotAtStop)}
	if _, err := a.meta.Propose(t.Context(), many); err != nil {
		t.Fatal(err)
	}
	a.stop()
	pattern := filepath.Join(a.disk.dir, "raft", raftdb.SnapshotsName, "*", "state.bin")
	if files, err := filepath.Glob(pattern); len(files) != 1 {
		t.Fatalf("%d snapshots, want 1 (%v)", len(files), err)
	}
	a.start()
	w.joined("a")
	w.knowTopic("t")
}
