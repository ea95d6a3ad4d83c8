package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/kind"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// damageAt reports a damaged segment of 10 records in a node's replica of lines/0.
func damageAt(p *planner.Planner, node vtop.NodeName, base int64) {
	own := p.Ranges[node][lines]
	own.LogEnd, own.Holes = 100, []adminapi.LocalHole{{Base: base, End: base + 10}}
	p.Locals[node].Problems = []adminapi.Problem{{Kind: kind.Damaged, Subject: "lines/0", Message: "a bad chunk"}}
}

func TestStatus_ConsumersAreStuckOnlyWithoutAnIntactCopy(t *testing.T) {
	w := newWorld(t)
	p := w.without()
	damageAt(p, "n1", 10)
	damageAt(p, "n2", 10)
	damageAt(p, "n3", 20)
	if s := w.status(p); strings.Contains(s.Summary, "stuck") || len(s.Causes) != 3 {
		t.Errorf("n3 has the segment: %s: %+v", s.Summary, s.Causes)
	}
	damageAt(p, "n3", 10)
	if s := w.status(p); !strings.HasPrefix(s.Summary, "Consumers of lines/0 are stuck") || len(s.Causes) != 1 {
		t.Errorf("no node has the segment: %s: %+v", s.Summary, s.Causes)
	}
	for _, rep := range p.Replicas(w.rng(), p.LeaderReport(w.rng()), 100) {
		if rep.State != "damaged" {
			t.Errorf("the replica on %s is %s, want damaged", rep.Node, rep.State)
		}
	}
}

func TestStatus_AFollowerIsBehindADamagedLeader(t *testing.T) {
	w := newWorld(t)
	w.flows["n3"], w.ends["n3"] = "catching-up", 10
	p := w.without("n2")
	damageAt(p, "n1", 10)
	s := w.status(p)
	if !strings.Contains(s.Summary, "n3 is running") || !strings.HasPrefix(s.Causes[1].Hint, "bring back n2") {
		t.Errorf("%s: %+v", s.Summary, s.Causes)
	}
}
