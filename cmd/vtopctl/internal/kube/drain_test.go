package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestScaleDown_KilledAfterEveryRequest(t *testing.T) {
	for at, killed := 1, true; killed; at++ {
		w := newWorld(t, 5, 3)
		killed = errors.Is(w.run(w.drainTo(3), at), context.Canceled)
		if err := w.run(w.drainTo(3), 0); err != nil || w.lastNodes() != "draining:0 draining:0 " {
			t.Fatalf("drain, killed at %d: %s%v", at, w.lastNodes(), err)
		}
		shrink := Shrink{Release: w.release}.Step
		wantError(t, w.run(shrink, 0), "vtop-4 still runs")
		w.nodes[3].Alive, w.nodes[4].Alive = false, false
		_ = w.run(shrink, at)
		if err := w.run(shrink, 0); err != nil || w.lastNodes() != "gone:0 gone:0 " {
			t.Fatalf("shrink, killed at %d: %s%v", at, w.lastNodes(), err)
		}
	}
}

func TestScaleDown_AbandonedAfterEveryRequest(t *testing.T) {
	for at, killed := 1, true; killed; at++ {
		w := newWorld(t, 5, 3)
		killed = errors.Is(w.run(w.drainTo(3), at), context.Canceled)
		_ = w.run(w.drainTo(5), 1+at%6)
		if err := w.run(w.drainTo(5), 0); err != nil || len(inState(w.nodes, active)) != 5 {
			t.Fatalf("killed at %d: %s%v", at, w.lastNodes(), err)
		}
	}
}

func TestDrain_LeavesTheNodesAlone(t *testing.T) {
	for _, c := range []struct {
		prepare func(nodes []adminapi.Node)
		pods    int
		want    string
	}{
		{func(n []adminapi.Node) { n[0].RaftRole = "voter" }, 3, "no Raft leader"},
		{func(n []adminapi.Node) { n[0].RaftRole = "voter" }, 5, "<nil>"},
		{func(n []adminapi.Node) { n[1].Alive, n[1].Condition = false, "down" }, 3, "vtop-1 is down"},
		{func(n []adminapi.Node) { n[2].State = draining }, 3, "only 2 active nodes"},
		{func(n []adminapi.Node) { n[3].State = draining }, 5, "<nil>"},
		{func(n []adminapi.Node) { n[2].Rack, n[4].Rack = "b", "c" }, 3, "failure of one rack"},
		{func(n []adminapi.Node) { n[3].Name, n[4].Name = "vtop-03", "4" }, 3, "<nil>"},
	} {
		w := newWorld(t, 5, c.pods)
		c.prepare(w.nodes)
		before := slices.Clone(w.nodes)
		if wantError(t, w.run(w.drainTo(c.pods), 0), c.want); !slices.Equal(before, w.nodes) {
			t.Errorf("%s: the nodes have changed: %s", c.want, w.lastNodes())
		}
	}
}

func TestDrain_EndsWhenAnOperatorCancelsIt(t *testing.T) {
	w := newWorld(t, 4, 3)
	w.nodes[3].Replicas = 100
	step := w.drainTo(3)
	wantError(t, w.run(step, 0), "still has")
	w.nodes[3].State = active
	wantError(t, w.run(step, 0), "the drain of vtop-3 was cancelled")
}

// Five nodes with 600 bytes each become three with 1,000.
func TestDrain_NeedsRoom(t *testing.T) {
	leaving := []adminapi.Node{{Name: "d"}, {Name: "down"}}
	used := map[string]int64{"a": 600, "b": 600, "c": 600, "d": 600}
	for free, want := range map[int64]string{600: "<nil>", 500: "c would hold about 1000 B", adminapi.Unknown: "<nil>"} {
		staying := []adminapi.Node{{Name: "a", FreeBytes: 9000}, {Name: "b", FreeBytes: 9000}, {Name: "c", FreeBytes: free}}
		wantError(t, checkSpace(staying, leaving, used), want)
	}
}

func TestRelease_RefusesAListWithAGap(t *testing.T) {
	wantError(t, Release{Name: "vtop", Pods: []string{"vtop-0.nodes:9642", "vtop-2.nodes:9642"}}.Check(), "the pod vtop-1")
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
