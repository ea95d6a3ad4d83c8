package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// startNodes starts a cluster of n nodes in this process. The first nodes reuse the given data directories.
func startNodes(t *testing.T, n int, dirs ...string) []*Node {
	t.Helper()
	return startNodesOn(t, vfs.OS(), n, dirs...)
}

// startNodesOn is startNodes with the file system of the nodes' stores.
func startNodesOn(t *testing.T, fsys vfs.FS, n int, dirs ...string) []*Node {
	t.Helper()
	var peers []string
	var nodes []*Node
	for range n {
		peers = append(peers, transporttest.FreeAddr(t))
	}
	for i := range n {
		dir := t.TempDir()
		if i < len(dirs) {
			dir = dirs[i]
		}
		gossip := transporttest.FreeAddr(t)
		node, err := Start(Config{
			Name: vtop.NodeName(fmt.Sprint("n", i+1)), DataDir: dir, PeerBind: peers[i], GossipBind: gossip,
			Advertise: fsm.Addresses{Peer: peers[i], Gossip: gossip, Kafka: "127.0.0.1:1"},
			Join:      peers, BootstrapExpect: n, RaftHeartbeat: 500 * time.Millisecond, OnDiskStall: func(time.Duration) {},
			FS: fsys, Log: hclog.NewNullLogger(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_ = node.Close(ctx) // the test may have closed it already
		})
		nodes = append(nodes, node)
	}
	return nodes
}

// await checks a node's state after every change until ok returns true.
func await(t *testing.T, n *Node, what string, ok func(*fsm.State) bool) {
	t.Helper()
	moved := make(chan struct{}, 1)
	n.machine.Observe(func(fsm.Change) {
		select {
		case moved <- struct{}{}:
		default:
		}
	})
	const patience = 3 * time.Minute
	limit := time.After(patience)
	for !ok(n.State()) {
		select {
		case <-moved:
		case <-limit:
			t.Fatalf("%s: not within %s; slots %v", what, patience, slotsOf(n.State()))
		}
	}
}

// slotsOf counts the slots of each holder.
func slotsOf(s *fsm.State) map[vtop.NodeName]int {
	out := map[vtop.NodeName]int{}
	for c := range s.Coordinators() {
		out[c.Holder]++
	}
	return out
}

// A single node releases its slots when it stops, and gets them back with higher epochs after a restart (I5).
func TestNode_CloseGivesCoordinatorSlotsBack(t *testing.T) {
	dir := t.TempDir()
	first := startNodes(t, 1, dir)[0]
	await(t, first, "the only node coordinates", func(s *fsm.State) bool { return slotsOf(s)["n1"] == fsm.GroupSlots })
	if err := first.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if held := slotsOf(first.State()); held[""] != fsm.GroupSlots {
		t.Fatalf("after an orderly stop slots are held: %v", held)
	}
	second := startNodes(t, 1, dir)[0]
	await(t, second, "the restarted node coordinates", func(s *fsm.State) bool {
		n, ok := s.Node("n1")
		return ok && n.Incarnation > 1 && s.Coordinator(5).HeldBy("n1", n.Incarnation)
	})
	if c := second.State().Coordinator(5); c.Epoch != 2 {
		t.Errorf("slot %+v", c)
	}
}

// slowJoin holds a node between its registration and Core.Join, where it lists store/aside, until the node closes.
type slowJoin struct {
	vfs.FS
	node atomic.Pointer[Node]
}

func (s *slowJoin) ReadDir(name string) ([]string, error) {
	if n := s.node.Load(); n != nil && filepath.Base(name) == layout.AsideDir {
		<-n.ctx.Done()
	}
	return s.FS.ReadDir(name)
}

// The controller grants slots as soon as a node is registered. The node stops before it has started its coordinators.
func TestNode_CloseBeforeJoinGivesCoordinatorSlotsBack(t *testing.T) {
	fsys := &slowJoin{FS: vfs.OS()}
	n := startNodesOn(t, fsys, 1)[0]
	fsys.node.Store(n)
	await(t, n, "the only node coordinates", func(s *fsm.State) bool { return slotsOf(s)["n1"] == fsm.GroupSlots })
	if err := n.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if held := slotsOf(n.State()); held[""] != fsm.GroupSlots || n.joined.Load() {
		t.Fatalf("slots are %v and joined is %v, want no holder and false", held, n.joined.Load())
	}
}

// A stopping node transfers all its slots to the other nodes first.
func TestNode_TransferAllMovesCoordinatorSlots(t *testing.T) {
	nodes := startNodes(t, 3)
	even := func(s *fsm.State) bool {
		held := slotsOf(s)
		return held["n1"] >= 21 && held["n2"] >= 21 && held["n3"] >= 21
	}
	for _, n := range nodes {
		await(t, n, "slots are spread", even)
	}
	var stops *Node
	for _, n := range nodes {
		if n.Meta().IsLeader() {
			stops = n // the hardest case: it must reassign its own slots
		}
	}
	if stops == nil {
		t.Skip("a Raft election is in progress")
	}
	stops.TransferAll(t.Context())
	if held := slotsOf(stops.State()); held[stops.Self()] != 0 || held[""] != 0 {
		t.Fatalf("after TransferAll on %s, the slot holders are %v", stops.Self(), held)
	}
}
