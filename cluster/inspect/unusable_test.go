package inspect

import (
	"context"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func problem(node vtop.NodeName, kind string) func(*world) {
	return func(w *world) {
		w.problems[node] = []adminapi.Problem{{Kind: kind, Subject: "lines/0", Message: "what is wrong"}}
	}
}

// I12: a voter is not healthy if its own node reports it as unusable.
func TestSubmitRepairs_ReportsAnUnusableVoter(t *testing.T) {
	for _, kind := range []string{kind.Failed, kind.Quarantined} {
		w := newWorld(t)
		problem("n2", kind)(w)
		_, err := w.survey().SubmitRepairs(context.Background(), repairOf("n2"))
		if wantRefusal(t, err, adminapi.CodeConflict); !strings.Contains(err.Error(), "what is wrong") {
			t.Errorf("%s: %v", kind, err)
		}
	}
	for _, role := range []string{"idle", "failed", "lost"} {
		p := newWorld(t).survey()
		p.Ranges["n2"][lines].Role, p.Ranges["n2"][lines].Reason = role, "no space left"
		_, err := p.SubmitRepairs(context.Background(), repairOf("n2"))
		if wantRefusal(t, err, adminapi.CodeConflict); !strings.Contains(err.Error(), role+": no space left") {
			t.Errorf("%s: %v", role, err)
		}
	}
}

// A repair of all replicas of a node reports an unusable replica instead of skipping it as healthy (I12).
func TestSubmitRepairs_AllReportsUnusableReplicas(t *testing.T) {
	w := newWorld(t)
	problem("n3", kind.Failed)(w)
	got, err := w.survey().SubmitRepairs(context.Background(), adminapi.RepairRequest{Destination: "n3", All: true})
	must(t, err)
	if len(got) != 1 || got[0].Outcome != adminapi.OutcomeRefused || !strings.Contains(got[0].Cause, "what is wrong") {
		t.Errorf("got %+v", got)
	}
}

// A node reports a problem for each state in which a replica cannot serve all of its records.
func TestProblemOf_EveryStateThatIsNotServed(t *testing.T) {
	for state, kind := range map[storage.State]string{
		storage.StateHealthy: "", storage.StateQuarantined: kind.Quarantined, storage.StateHoles: kind.Damaged,
		storage.StateFailed: kind.Failed,
	} {
		got, ok := problemOf(newWorld(t).state, storage.ReplicaInfo{Range: lines, State: state, Reason: "why"})
		if ok != (kind != "") || got.Kind != kind || ok &&
			(got.Subject != "lines/0" || got.Message != "why" || got.Hint == "") {
			t.Errorf("%v: %+v, %t", state, got, ok)
		}
	}
}

func TestOpeningProblems_OneForAllReplicas(t *testing.T) {
	state, opening := newWorld(t).state, storage.ReplicaInfo{Range: lines, State: storage.StateOpening}
	replicas := []storage.ReplicaInfo{{State: storage.StateHealthy}, opening, opening}
	if got := openingProblems(state, replicas, openingGrace); len(got) != 1 || got[0].Subject != "2 replicas" {
		t.Errorf("got %+v, want one problem for 2 replicas", got)
	}
	if got := openingProblems(state, replicas, 0); got != nil {
		t.Errorf("got %+v, want no problem right after the start", got)
	}
}
