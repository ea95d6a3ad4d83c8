package meta

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

const (
	testWait     = time.Second
	testDNSCache = 30 * time.Second
)

var survivor = transport.Caller{Self: transport.Self{Name: "d", Cluster: vtop.ClusterID{7}}, Addr: "10.0.0.4:50000"}

// listeningSim has three empty nodes without faults, in virtual time. None is started. a coordinates.
func listeningSim(t *testing.T, named bool) *bootstrapSim {
	n := newBootstrapSim(t, 1, "a b c", 3, 3)
	n.faulty = false
	for i, k := range n.nodes {
		if named {
			k.addr = string(k.name) + ".example.com:9640"
			n.byAddr[k.addr], n.join[i] = k, k.addr
		}
	}
	return n
}

func (n *bootstrapSim) startListening(nodes ...*simNode) {
	for _, k := range nodes {
		k.start()
		k.meta.cfg.BootstrapWait, k.meta.cfg.DNSCacheTime = testWait, testDNSCache
	}
}

// bootstrapsWithin runs the nodes for a while, and reports whether one of them is then in a cluster.
func (n *bootstrapSim) bootstrapsWithin(d time.Duration) (found bool) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(testWait / 10) {
		for _, k := range n.nodes {
			if k.meta != nil {
				k.step()
				found = found || k.meta.cluster.get().Cluster != ""
			}
		}
	}
	return found
}

func TestBootstrap_ListensAfterTheLastMemberHasAppeared(t *testing.T) {
	for named, wait := range map[bool]time.Duration{false: testWait, true: testWait + testDNSCache} {
		synctest.Test(t, func(t *testing.T) {
			n := listeningSim(t, named)
			n.startListening(n.nodes[:2]...)
			n.bootstrapsWithin(2 * wait)
			n.startListening(n.nodes[2])
			if n.bootstrapsWithin(wait) {
				t.Errorf("names %t: bootstrapped within %s of the last start", named, wait)
			}
			if !n.bootstrapsWithin(testWait) {
				t.Errorf("names %t: not bootstrapped after %s: %s", named, wait, n.nodes[0].meta.Status())
			}
		})
	}
}

func TestBootstrap_ARestartedMemberListensAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := listeningSim(t, true)
		n.startListening(n.nodes...)
		n.bootstrapsWithin(testDNSCache)
		n.nodes[1].crash()
		n.startListening(n.nodes[1])
		if n.bootstrapsWithin(testDNSCache) || !n.bootstrapsWithin(2*testWait) {
			t.Errorf("the bootstrap did not follow the wait of b: %s", n.nodes[0].meta.Status())
		}
	})
}

// One call to one member is enough, also if the caller is then stopped for a recovery.
func TestBootstrap_OneCallToAnyMemberPreventsIt(t *testing.T) {
	for called := range 3 {
		synctest.Test(t, func(t *testing.T) {
			n := listeningSim(t, false)
			n.startListening(n.nodes...)
			k := n.nodes[called]
			k.meta.Heard(survivor)
			if n.bootstrapsWithin(3 * time.Minute) {
				t.Fatalf("bootstrapped although %s was called", k.name)
			}
			if status := k.meta.Status(); !strings.Contains(status, "restart this node before you create") {
				t.Errorf("%s says: %s", k.name, status)
			}
			if status := n.nodes[0].meta.Status(); !strings.Contains(status, "an existing cluster has called") {
				t.Errorf("the coordinator says: %s", status)
			}
			k.crash()
			n.startListening(k)
			if !n.bootstrapsWithin(2 * testWait) {
				t.Errorf("not bootstrapped after the restart of %s: %s", k.name, n.nodes[0].meta.Status())
			}
		})
	}
}

func TestBootstrap_OneMemberWithExpectZeroPreventsIt(t *testing.T) {
	for never := range 3 {
		synctest.Test(t, func(t *testing.T) {
			n := listeningSim(t, false)
			n.startListening(n.nodes...)
			n.nodes[never].meta.cfg.BootstrapExpect = 0
			if n.bootstrapsWithin(time.Minute) {
				t.Fatalf("bootstrapped with node %d", never)
			}
			for _, k := range n.nodes {
				if status := k.meta.Status(); !strings.Contains(status, "add a running node of it") {
					t.Errorf("%s says: %s", k.name, status)
				}
			}
		})
	}
}

func TestHasHostName(t *testing.T) {
	for addr, want := range map[string]bool{
		"n1:9640": true, "n1.vtop.svc.:9640": true, "10.0.0.1:9640": false, "[fe80::1%eth0]:9640": false,
		"localhost:9640": false,
	} {
		if hasHostName(addr) != want {
			t.Errorf("%s: got %t", addr, !want)
		}
	}
}
