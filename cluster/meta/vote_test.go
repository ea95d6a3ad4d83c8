package meta

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// A node whose Raft state was deleted must not help to elect a leader that lacks committed metadata (I10). Only
// "c" still has topic t: "a" was down when it was created, and "b" lost its raft.db.
func TestVote_EmptiedServerElectsNobody(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	w.box("a").kill()
	if _, err := w.createTopic(w.box("b"), "t"); err != nil {
		t.Fatal(err)
	}
	w.box("b").kill()
	w.box("c").kill()
	removeAll(t, w.box("b").disk.dir+"/raft")
	w.startAll("a", "b")
	w.noLeader("only c has topic t", "a", "b")
	w.box("c").start()
	w.joined("a", "b", "c")
	w.knowTopic("t")
}

// noLeader fails the test if one of the nodes becomes the leader within twenty election timeouts.
func (w *world) noLeader(why string, names ...string) {
	w.t.Helper()
	end := time.Now().Add(20 * w.box(names[0]).meta.cfg.HeartbeatTimeout)
	for ; time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, n := range names {
			if w.box(n).meta.IsLeader() {
				w.t.Fatalf("%s leads: %s", n, why)
			}
		}
	}
}

// knowTopic checks that all nodes have a topic.
func (w *world) knowTopic(name string) {
	w.t.Helper()
	for _, b := range w.boxes {
		w.until("topic "+name+" at "+string(b.name), func() bool {
			_, ok := b.fsm.State().TopicByName(name)
			return ok
		})
	}
}

// A disk was set back to a snapshot that was taken while its node was running. The counter of starts does not
// show this, but the other node knows which entries the server had stored (I10).
func TestVote_DiskRolledBackToARunningSnapshot(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	w.box("b").kill()
	snapshot := w.box("c").copyDisk()
	if _, err := w.createTopic(w.box("a"), "t"); err != nil {
		t.Fatal(err)
	}
	w.until("c applied topic t", func() bool { _, ok := w.box("c").fsm.State().TopicByName("t"); return ok })
	server := w.box("c").who.Self().ServerID
	w.box("c").kill()
	w.box("c").disk = snapshot
	w.box("c").start()
	w.until("c finds that its disk is old", func() bool { return contains(w.box("c").meta.Status(), "old copy") })
	w.box("a").kill()
	w.box("b").start()
	w.noLeader("only a has topic t", "b", "c")
	w.box("a").start()
	w.joined("a", "b", "c")
	w.knowTopic("t")
	if w.box("c").who.Self().ServerID == server {
		t.Error("c kept its Raft server id after the rollback")
	}
	if w.box("c").meta.ReplicasLost() == "" {
		t.Error("the replicas on a disk that was rolled back are not reported as lost")
	}
}

// A disk was restored from an old copy, and the only other running node has just restarted. It still knows from
// its own disk that the restored one is old (I10).
func TestVote_RestoredDiskMeetsANodeThatHasJustStarted(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	w.box("c").kill()
	old := w.box("c").copyDisk()
	w.box("c").start()
	w.joined("c")
	w.until("b knows of the second start of c",
		func() bool { n, ok := w.box("b").fsm.State().Node("c"); return ok && n.Incarnation == 2 })
	time.Sleep(2 * houseEvery) // what b learned in its last second may be forgotten: see docs/guarantees.md
	w.box("b").kill()
	if _, err := w.createTopic(w.box("a"), "t"); err != nil {
		t.Fatal(err)
	}
	w.box("a").kill()
	w.box("c").kill()
	w.box("c").disk = old
	w.startAll("b", "c")
	w.noLeader("only a has topic t", "b", "c")
	w.box("a").start()
	w.joined("a", "b", "c")
	w.knowTopic("t")
}

// A copy of a running node's data directory is started at another address. It never takes part in Raft, the
// original stays reachable, and every node reports both addresses.
func TestVote_CopyOfARunningNode(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	b := w.box("b")
	twin := &box{w: w, name: "b", peer: transporttest.FreeAddr(t), gossip: transporttest.FreeAddr(t), disk: b.copyDisk()}
	twin.start()
	defer twin.kill()
	w.until("the copy is refused",
		func() bool { return contains(twin.meta.Status(), "copy") && contains(twin.meta.Status(), b.peer) })
	if twin.meta.server.Load() != nil {
		t.Fatal("the copy runs Raft")
	}
	for _, other := range w.boxes {
		w.until(string(other.name)+" reports the copy", func() bool {
			c := other.meta.Copies()
			return len(c) == 1 && c[0].Original == b.peer && c[0].Copy == twin.peer
		})
		if a, ok := other.meta.NodeAddress("b"); !ok || a.Peer != b.peer {
			t.Errorf("%s looks for b at %s, it runs at %s", other.name, a.Peer, b.peer)
		}
	}
	// Case: the original restarts. The copy does not take its place, even if the copy is restarted meanwhile.
	b.kill()
	twin.kill()
	twin.start()
	w.until("the copy is refused again", func() bool { return contains(twin.meta.Status(), "copy") })
	for _, other := range []*box{w.box("a"), w.box("c")} {
		asked := time.Now()
		w.until(string(other.name)+" still reports the copy", func() bool {
			c := other.meta.Copies()
			return len(c) == 1 && c[0].Original == b.peer && c[0].Copy == twin.peer && c[0].Seen.After(asked)
		})
	}
	if twin.meta.server.Load() != nil {
		t.Fatal("the copy runs Raft while the original is down")
	}
	b.start()
	w.joined("b")
	w.wantVoters("a b c")
}

// A copy of a running disk may have a torn raft.db. If the original is no founder and not in --join, the copy then
// knows its address only from the refusal.
func TestVote_OriginalReportsADamagedCopy(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c", "d")
	w.startVoters("a", "b", "c")
	w.startAll("d")
	w.joined("d")
	d := w.box("d")
	twin := &box{w: w, name: "d", peer: transporttest.FreeAddr(t), gossip: transporttest.FreeAddr(t), disk: d.copyDisk()}
	if err := os.WriteFile(filepath.Join(twin.disk.dir, "raft", raftdb.FileName), []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	twin.start()
	defer twin.kill()
	w.until("the copy is refused", func() bool { return contains(twin.meta.Status(), d.peer) })
	w.until("the original reports the copy", func() bool {
		c := d.meta.Copies()
		return len(c) == 1 && c[0].Original == d.peer && c[0].Copy == twin.peer
	})
}

// The original did not answer when its copy started, so the copy runs Raft. As soon as the Raft leader finds
// both, the copy stops, and its next start is refused.
func TestVote_CopyFoundWhileItRunsRaft(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	b := w.box("b")
	twin := &box{w: w, name: "b", peer: transporttest.FreeAddr(t), gossip: transporttest.FreeAddr(t), disk: b.copyDisk()}
	var answers atomic.Bool
	w.tune = func(cfg *Config) { cfg.Peers = silentOriginal{cfg.Peers, &answers} }
	twin.start()
	defer twin.kill()
	w.until("the copy runs Raft", func() bool { return twin.meta.server.Load() != nil })
	answers.Store(true)
	select {
	case err := <-twin.meta.Fatal():
		if !errors.Is(err, errRestart) || !contains(err.Error(), b.peer) {
			t.Fatal(err)
		}
	case <-time.After(patience):
		t.Fatalf("the copy still runs: %s", twin.meta.Status())
	}
	twin.kill()
	twin.start()
	w.until("the copy is refused", func() bool { return contains(twin.meta.Status(), "refused") })
	if twin.meta.server.Load() != nil {
		t.Fatal("the copy runs Raft again")
	}
	w.wantVoters("a b c")
}

// silentOriginal removes from all answers that the caller uses a copy, until answers is set.
type silentOriginal struct {
	transport.Invoker
	answers *atomic.Bool
}

func (s silentOriginal) InvokeAt(ctx context.Context, to transport.Target, m *transport.Method, req any) (any, error) {
	resp, err := s.Invoker.InvokeAt(ctx, to, m, req)
	if resp, ok := resp.(*peerpb.IdentifyResponse); ok && !s.answers.Load() {
		resp.CopyOf = ""
	}
	return resp, err
}

// An operator restored a disk and marked it. The node joins once as a new Raft server with lost replicas.
func TestVote_MarkedAsRestored(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	c := w.box("c")
	server := c.who.Self().ServerID
	c.stop()
	if err := MarkRestored(vfs.OS(), filepath.Join(c.disk.dir, "meta"), "restored from a backup"); err != nil {
		t.Fatal(err)
	}
	c.start()
	w.joined("c")
	renewed := c.who.Self().ServerID
	if renewed == server || !contains(c.meta.ReplicasLost(), "backup") {
		t.Fatalf("server %q, before %q; replicas lost: %q", renewed, server, c.meta.ReplicasLost())
	}
	c.stop()
	c.start()
	w.joined("c")
	if c.who.Self().ServerID != renewed || c.meta.ReplicasLost() != "" {
		t.Fatalf("the next start gives the disk up again: %q", c.meta.ReplicasLost())
	}
	w.wantVoters("a b c")
}
