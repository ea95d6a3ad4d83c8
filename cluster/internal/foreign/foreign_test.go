package foreign

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

func caller(name string, cluster byte, generation uint64) transport.Caller {
	return transport.Caller{Addr: "10.0.0.4:50000",
		Self: transport.Self{Name: vtop.NodeName(name), Cluster: vtop.ClusterID{cluster}, Generation: generation}}
}

func TestNodes_ListsOnlyOtherClusters(t *testing.T) {
	const recovered, recoveredElsewhere = 2<<32 | 7, 2<<32 | 8
	for _, row := range []struct {
		name       string
		self, peer transport.Caller
		want       int
	}{
		{"another cluster", caller("a", 1, 1), caller("b", 2, 1), 1},
		{"another recovery of this cluster", caller("a", 1, recovered), caller("b", 1, recoveredElsewhere), 1},
		{"this cluster", caller("a", 1, 1), caller("b", 1, 1), 0},
		{"a node from before the recovery", caller("a", 1, recovered), caller("b", 1, 1), 0},
		{"an empty peer", caller("a", 1, 1), caller("b", 0, 0), 0},
		{"this node is empty", caller("a", 0, 0), caller("b", 2, 1), 0},
	} {
		var ns Nodes
		ns.Note(row.self.Self, row.peer)
		if got := ns.Recent(); len(got) != row.want {
			t.Errorf("%s: got %v, want %d nodes", row.name, got, row.want)
		}
	}
}

func TestNodes_AreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ns Nodes
		self := caller("a", 1, 1).Self
		for i := range 2 * maxNodes {
			ns.Note(self, caller(fmt.Sprint("n", i), 2, 1))
		}
		if got := len(ns.Recent()); got != maxNodes {
			t.Errorf("got %d nodes, want %d", got, maxNodes)
		}
		time.Sleep(shown)
		ns.Note(self, caller("n1", 2, 1))
		time.Sleep(time.Second)
		want := []Node{{Cluster: vtop.ClusterID{2}.String(), Name: "n1", Host: "10.0.0.4"}}
		if got := ns.Recent(); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestNodes_NamesStayShortText(t *testing.T) {
	var ns Nodes
	ns.Note(caller("a", 1, 1).Self, caller("\x1b[2J"+strings.Repeat("n", 4000), 2, 1))
	if name := ns.Recent()[0].Name; len(name) > 2*maxName || strings.Contains(name, "\x1b") {
		t.Errorf("got the name %q", name)
	}
}
