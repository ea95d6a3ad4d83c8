package meta

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// Only raft.db is lost. The node becomes a new Raft server that replaces the old one, and no vote is given twice
// (I10).
func TestMeta_WipedRaftDB(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	old := w.box("c").who.Self().ServerID
	w.box("c").kill()
	removeAll(t, w.box("c").disk.dir+"/raft")
	w.box("c").start()
	w.joined("c")
	if now := w.box("c").who.Self().ServerID; now == old {
		t.Fatalf("server id %q survived raft.db", now)
	}
	w.until("the old raft server to go", func() bool {
		return !slices.ContainsFunc(w.leader().meta.RaftServers(), func(s RaftServer) bool { return s.ServerID == old })
	})
	w.wantVoters("a b c")
	w.wantOneCluster()
}

// The complete disk is lost. The old disk keeps the node's name as long as it may return. Then the new disk takes
// over the name.
func TestMeta_WipedDiskIsPending(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	w.heal = 1500 * time.Millisecond
	w.startVoters("a", "b", "c")
	w.box("c").kill()
	w.box("c").wipe()
	w.box("c").start()
	w.until("c is shown as pending", func() bool {
		n, ok := w.leader().fsm.State().Node("c")
		return ok && n.Pending != nil && n.Pending.Storage == w.box("c").disk.storage && n.Storage != w.box("c").
			disk.storage ||
			ok && n.Storage == w.box("c").disk.storage
	})
	w.joined("c")
	n, _ := w.leader().fsm.State().Node("c")
	if n.Storage != w.box("c").disk.storage || n.Broker == 0 {
		t.Fatalf("c is registered as %+v", n)
	}
	w.wantVoters("a b c")
	w.wantOneCluster()
}

// A voter that is offline may have lost its disk too. So the disk of another voter is not given up until it returns.
func TestMeta_WipedDiskWaitsForOfflineVoters(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	w.heal = 1500 * time.Millisecond
	w.startVoters("a", "b", "c")
	c, d := w.box("c"), w.addBox("d")
	d.start()
	w.joined("d")
	r := vtop.Range{Topic: randomUUID()}
	w.until("the range has started", func() bool {
		leader := w.leader()
		for _, cmd := range []fsm.Command{
			&fsm.CreateTopic{ID: r.Topic, Name: "orders", Ranges: [][]vtop.NodeName{{"c", "d", "a"}}},
			&fsm.GrantLeases{Items: []fsm.Grant{{Range: r, Holder: "c", Incarnation: c.who.Self().Incarnation}}},
			&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: r, Epoch: 1}}},
		} {
			_, _ = leader.meta.Propose(t.Context(), cmd) // repeated until the state shows the effect
		}
		got, ok := leader.fsm.State().Range(r)
		return ok && got.Started
	})
	w.wantVoters("a b c")
	d.kill()
	c.kill()
	c.wipe()
	c.start()
	w.until("c has claimed its name", func() bool {
		n, _ := w.leader().fsm.State().Node("c")
		return n.Pending != nil || n.Storage == c.disk.storage
	})
	time.Sleep(2 * w.heal)
	if n, _ := w.leader().fsm.State().Node("c"); n.Storage == c.disk.storage {
		t.Fatal("the empty disk of c was admitted while d was offline")
	}
	d.start()
	w.joined("c")
}

// A second live node with the same name is refused, and the message has both nodes.
func TestMeta_SecondNodeOfOneName(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	w.heal = 20 * time.Second // longer than a busy machine can delay the name's owner
	w.startVoters("a", "b", "c")
	twin := &box{w: w, name: "b", peer: transporttest.FreeAddr(t), gossip: transporttest.FreeAddr(t)}
	twin.wipe()
	twin.start()
	defer twin.kill()
	w.until("the twin learns which node holds the name", func() bool {
		s := twin.meta.Status()
		return contains(s, "refused") && contains(s, w.box("b").disk.storage.String()) && contains(s, w.box("b").peer) &&
			contains(s, twin.disk.storage.String())
	})
	if twin.meta.Joined() {
		t.Fatal("two nodes named b are in the cluster")
	}

	// Case: a running copy of a data directory is refused, whatever its counter says.
	twin.kill()
	twin.disk = w.box("b").copyDisk()
	removeAll(t, twin.disk.dir+"/raft")
	twin.start()
	w.until("the copy is refused", func() bool { return contains(twin.meta.Status(), "copy") })
	if n, _ := w.leader().fsm.State().Node("b"); n.Addresses.Peer != w.box("b").peer {
		t.Fatalf("b is registered at %s, the original is at %s", n.Addresses.Peer, w.box("b").peer)
	}
}

// A disk that was restored from an old copy has lost votes. Its raft.db is moved away before Raft runs (I10).
func TestMeta_RestoredCopy(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	b := w.box("b")
	b.kill()
	old := b.copyDisk()
	b.start()
	w.joined("b")
	server := b.who.Self().ServerID
	b.kill()
	b.disk = old
	b.start()
	w.joined("b")
	if b.who.Self().ServerID == server {
		t.Fatal("an old raft.db kept voting")
	}
	if b.meta.ReplicasLost() == "" {
		t.Fatal("replicas of an old copy are not reported as lost")
	}
	if n, _ := w.leader().fsm.State().Node("b"); n.Incarnation <= 2 {
		t.Fatalf("registered incarnation %d, want more than 2", n.Incarnation)
	}
	w.wantVoters("a b c")
}

// Two clusters never merge, and the error has the ids of both (H2).
func TestMeta_OtherCluster(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "a")
	w.startAll("a")
	w.joined("a")
	v := newWorld(t, 1, "x")
	v.startAll("x")
	v.joined("x")
	v.box("x").stop()
	v.join, v.expect = w.join, 0
	v.box("x").start()
	v.joined("x")
	_, err := v.box("x").meta.addrs.identifyAndRecord(context.Background(), target(w.box("a").peer))
	if err == nil || !contains(err.Error(), w.box("a").disk.cluster().String()) ||
		!contains(err.Error(), v.box("x").disk.cluster().String()) {
		t.Fatalf("refusal should name both clusters: %v", err)
	}
}
