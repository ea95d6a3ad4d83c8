package meta

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
)

// askAnyNode makes a third of all steps a request of an operator, so that there are several coordinators at a time.
func (n *bootstrapSim) askAnyNode() {
	n.asks = func(*simNode) *initRequest {
		if n.rng.IntN(3) > 0 {
			return nil
		}
		return &initRequest{}
	}
}

func TestInit_NoClusterFormsWithoutIt(t *testing.T) {
	for seed := range seeds(20, 100) {
		n := newBootstrapSim(t, seed, "a b c d", 3, 0)
		n.run(100, 1<<30)
		for _, k := range n.nodes {
			if st := k.meta.cluster.get(); st.Cluster != "" || st.Pledge != nil ||
				!strings.Contains(k.meta.Status(), "waits for vtopctl cluster init") {
				n.fail("seed %d: %s has %+v: %s", seed, k.name, st, k.meta.Status())
			}
		}
	}
}

func TestInit_RequestsToAllNodesFormOneCluster(t *testing.T) {
	for seed := range seeds(50, 400) {
		n := newBootstrapSim(t, seed, "d e a b c", 3, 0)
		n.anyDisk = true
		n.askAnyNode()
		n.run(120, 1)
		first := n.nodes[0].meta.cluster.get().Cluster
		for _, k := range n.nodes {
			if c := k.meta.cluster.get().Cluster; c == "" || c != first || len(n.alive()) != 1 {
				n.fail("seed %d: %s is of cluster %q, want %q: %s", seed, k.name, c, first, k.meta.Status())
			}
		}
	}
}

func TestInit_NeverTwoLivingClusters(t *testing.T) {
	for seed := range seeds(50, 400) {
		n := newBootstrapSim(t, seed, "b d a c e", 3, 0)
		n.askAnyNode()
		n.run(150, 1<<30)
	}
}

// waitingSim has three empty nodes that have listened for long enough.
func waitingSim(t *testing.T) *bootstrapSim {
	n := listeningSim(t, true)
	n.expect = 0
	n.startListening(n.nodes...)
	if n.bootstrapsWithin(testDNSCache + 2*testWait) {
		t.Fatal("the nodes have formed a cluster by themselves")
	}
	return n
}

// ask gives a node one request, and reports whether it then has a cluster.
func (k *simNode) ask(req *initRequest) bool {
	k.n.asks = func(*simNode) *initRequest { return req }
	k.step()
	k.n.asks = nil
	return k.meta.cluster.get().Cluster != ""
}

func TestInit_NeedsOneRoundAfterTheNodesHaveListened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if k := waitingSim(t).nodes[2]; !k.ask(&initRequest{}) {
			t.Errorf("no cluster: %s", k.meta.Status())
		}
	})
}

func TestInit_IsRefusedAfterACallToAnyMember(t *testing.T) {
	for called := range 3 {
		synctest.Test(t, func(t *testing.T) {
			n, req := waitingSim(t), &initRequest{}
			n.nodes[called].meta.Heard(survivor)
			time.Sleep(2 * stillCalling)
			if k := n.nodes[0]; k.ask(req) || !req.refused {
				t.Errorf("after a call to %s, the request is not refused: %s", n.nodes[called].name, k.meta.Status())
			}
		})
	}
}

// The operator has given up, so the members are free again, and no cluster appears later.
func TestInit_AFailedRequestLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, req := waitingSim(t), &initRequest{}
		n.nodes[2].crash()
		n.startListening(n.nodes[2])
		if n.nodes[0].ask(req) || req.refused || n.nodes[1].meta.cluster.get().Pledge == nil {
			t.Fatalf("want an attempt that waits for c: %s", n.nodes[0].meta.Status())
		}
		if n.bootstrapsWithin(2 * testDNSCache) {
			t.Fatal("a cluster has appeared after the request")
		}
		if k := n.nodes[2]; !k.ask(&initRequest{}) {
			t.Errorf("another node cannot create the cluster: %s", k.meta.Status())
		}
	})
}

func TestInit_TakesOnlyTheDisksOfTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := waitingSim(t)
		a, b := n.nodes[0], n.nodes[1]
		req := &initRequest{nodes: map[vtop.NodeName]string{b.name: a.storage.String()}}
		if a.ask(req) || !strings.Contains(a.meta.Status(), "has the storage") {
			t.Errorf("want no cluster: %s", a.meta.Status())
		}
		if !a.ask(&initRequest{nodes: map[vtop.NodeName]string{b.name: b.storage.String()}}) {
			t.Errorf("no cluster: %s", a.meta.Status())
		}
	})
}
