package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/internal/base/kind"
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

func TestSubmitRepairs_SaysWhenReplaceRemovesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		damaged []vtop.NodeName
		req     adminapi.RepairRequest
		warning string
	}{
		"another replica has the segment": {[]vtop.NodeName{"n1", "n2"}, moveTo("n4", "n2"), ""},
		"no replica has the segment": {[]vtop.NodeName{"n1", "n2", "n3"}, moveTo("n4", "n2"),
			"n2 keeps its replica"},
		"the node to replace has no replica": {[]vtop.NodeName{"n3"}, moveTo("n3", "n4"), "--replace removes nothing"},
	} {
		for _, c.req.DryRun = range []bool{true, false} {
			p := newWorld(t).survey()
			for _, node := range c.damaged {
				damageAt(p, node, 10)
			}
			got, err := p.SubmitRepairs(t.Context(), c.req)
			if must(t, err); !strings.Contains(got[0].Warning, c.warning) || c.warning == "" && got[0].Warning != "" {
				t.Errorf("%s: the warning is %q, want %q", name, got[0].Warning, c.warning)
			}
		}
	}
}

// The cluster starts to repair a damaged segment by itself. Cancelling that repair would not make the move possible.
func TestSubmitRepairs_DamagedVoterInRepairReplacesNoOther(t *testing.T) {
	w := newWorld(t)
	w.problems["n3"] = []adminapi.Problem{{Kind: kind.Damaged, Subject: "lines/0", Message: "a bad chunk"}}
	_, err := w.survey().SubmitRepairs(t.Context(), repairOf("n3"))
	must(t, err)
	_, err = w.survey().SubmitRepairs(t.Context(), moveTo("n3", "n2"))
	if wantRefusal(t, err, adminapi.CodeConflict); !strings.Contains(err.Error(), "it cannot replace n2") {
		t.Errorf("got %v", err)
	}
}
