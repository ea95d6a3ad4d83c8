package meta

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

func seeds(short, long uint64) uint64 {
	if testing.Short() {
		return short
	}
	return long
}

// In any order, with lost calls, power failures at any point and one founder's disk lost at any time, all nodes
// end up in one cluster, and it has a majority.
func TestBootstrap_FormsOneWorkingCluster(t *testing.T) {
	for seed := range seeds(50, 400) {
		n := newBootstrapSim(t, seed, "d e a b c", 3, 3)
		n.run(120, 1)
		first := n.nodes[0].meta.cluster.get().Cluster
		for _, k := range n.nodes {
			if c := k.meta.cluster.get().Cluster; c == "" || c != first {
				n.fail("seed %d: %s is of cluster %q, %s of %q: %s", seed, k.name, c, n.nodes[0].name, first, k.meta.Status())
			}
		}
		if c := n.alive(); len(c) != 1 || c[0] != first {
			n.fail("seed %d: living clusters %v, nodes are of %q", seed, c, first)
		}
	}
}

// The node with the lowest name is not in --join. It and the lowest one of --join both try to become the
// coordinator.
func TestBootstrap_TwoCoordinators(t *testing.T) {
	for seed := range seeds(50, 300) {
		n := newBootstrapSim(t, seed, "a b c d e", 3, 3)
		n.anyDisk = true
		n.run(100, 1)
		first := n.nodes[0].meta.cluster.get().Cluster
		for _, k := range n.nodes {
			if c := k.meta.cluster.get().Cluster; c == "" || c != first {
				n.fail("seed %d: %s is of cluster %q, %s of %q: %s", seed, k.name, c, n.nodes[0].name, first, k.meta.Status())
			}
		}
	}
}

// Each node has only the other two in --join, which is a common mistake.
func TestBootstrap_JoinNamesTheOthers(t *testing.T) {
	for seed := range seeds(50, 150) {
		n := newBootstrapSim(t, seed, "a b c d", 3, 3)
		n.join = []string{n.nodes[0].addr, n.nodes[1].addr, n.nodes[2].addr}
		for i, k := range n.nodes[:3] {
			for j, o := range n.nodes[:3] {
				if i != j {
					k.join = append(k.join, o.addr)
				}
			}
		}
		n.run(100, 0)
		for _, k := range n.nodes {
			if k.meta.cluster.get().Cluster == "" || len(n.alive()) != 1 {
				n.fail("seed %d: %s is of no cluster: %s", seed, k.name, k.meta.Status())
			}
		}
	}
}

// With any number of lost disks, even of all founders, there are never two clusters with a majority at the same
// time.
func TestBootstrap_NeverTwoLivingClusters(t *testing.T) {
	for seed := range seeds(50, 400) {
		n := newBootstrapSim(t, seed, "b d a c e", 3, 3)
		n.run(150, 1<<30)
	}
}

// All nodes of --join lose their disks while other nodes of their cluster are running. These call them, and no
// second cluster is bootstrapped.
func TestBootstrap_EmptiedFoundersFindTheirCluster(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c", "d", "e")
	w.tune = func(c *Config) { c.BootstrapWait = 4 * c.HeartbeatTimeout }
	w.startAll("a", "b", "c")
	w.joined("a", "b", "c")
	w.startAll("d", "e")
	w.joined("d", "e")
	w.wantVoters("a b c d e")
	for _, n := range []string{"a", "b", "c"} {
		w.box(n).kill()
		w.box(n).wipe()
	}
	w.startAll("a", "b", "c")
	w.until("the emptied nodes know of the cluster", func() bool {
		w.wantOneCluster() // a node that has learned the address of a survivor joins its cluster
		for _, n := range []string{"a", "b", "c"} {
			b := w.box(n)
			if b.disk.cluster().IsZero() && (!contains(b.meta.Status(), "cluster") || !b.meta.bootstrapper.calledRecently()) {
				return false
			}
		}
		return true
	})
	time.Sleep(2 * w.box("a").meta.cfg.BootstrapWait)
	w.wantOneCluster()
}

// I10: empty nodes that an existing cluster calls don't bootstrap a second one, even if they can't reach the caller.
func TestBootstrap_NodesThatAClusterCallsDoNotBootstrap(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	w.tune = func(c *Config) { c.BootstrapWait = 4 * c.HeartbeatTimeout }
	caller := transport.Caller{Self: transport.Self{Name: "d", Cluster: vtop.ClusterID(randomUUID())}}
	for _, b := range w.boxes {
		b.start()
		b.meta.Heard(caller)
	}
	end := time.Now().Add(2 * w.box("a").meta.cfg.BootstrapWait)
	w.until("all of them say why they wait", func() bool {
		waiting := 0
		for _, b := range w.boxes {
			b.meta.Heard(caller)
			if id := b.disk.cluster(); !id.IsZero() {
				t.Fatalf("%s has bootstrapped cluster %s", b.name, id)
			}
			if status := b.meta.Status(); contains(status, "an existing cluster is calling") {
				if !contains(status, "vtopd recover") {
					t.Fatalf("%s does not say what helps if the cluster has lost its majority: %s", b.name, status)
				}
				waiting++
			}
		}
		return waiting == len(w.boxes) && time.Now().After(end)
	})
}
