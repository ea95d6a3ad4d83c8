package inspect

import (
	"context"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestSetFactor(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	topic := must2(w.state.TopicByName("lines"))
	if got := w.survey().Changing(topic); len(got) != 0 {
		t.Fatalf("a topic with all its replicas is changing: %+v", got)
	}
	must(t, w.survey().SetFactor(ctx, "lines", 4))
	if w.rng().Factor != 4 || w.target() != "[n1 n2 n3]" {
		t.Fatalf("factor %d, target %s", w.rng().Factor, w.target())
	}
	w.apply(&fsm.SetHeal{Paused: true, Why: "moving racks"})
	got := w.survey().Changing(topic)
	if len(got) != 1 || got[0].Range != "lines/0" || got[0].ReplicationFactor != 4 || len(got[0].Replicas) != 3 ||
		!strings.Contains(got[0].Reason, "moving racks") {
		t.Fatalf("changing %+v", got)
	}
	// Case: the Raft leader has added a node, and a repair is on its way.
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{
		Range: lines, Nodes: []vtop.NodeName{"n1", "n2", "n3", "n4"}, Transfer: fsm.Transfer{Origin: fsm.OriginOperator},
	}}})
	if got = w.survey().Changing(topic); len(got) != 1 || got[0].Reason != "repair 1 is queued" {
		t.Fatalf("changing %+v", got)
	}
}

func TestChanging_SaysWhyASurplusVoterStays(t *testing.T) {
	w := newWorld(t)
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{
		Range: lines, Nodes: []vtop.NodeName{"n1", "n2"}, Factor: 2, Transfer: fsm.Transfer{Origin: fsm.OriginOperator},
	}}})
	got := w.survey().Changing(must2(w.state.TopicByName("lines")))
	if len(got) != 1 || !strings.Contains(got[0].Reason, "verified their records") {
		t.Fatalf("changing %+v", got)
	}
}

func TestSetFactor_Refusals(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	w.apply(&fsm.CreateTopic{
		ID: uuid(2), Name: "careful", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}},
		Config: map[string]string{"min.insync.replicas": "2"},
	})
	for _, row := range []struct {
		name   string
		topic  string
		factor int
		want   adminapi.Code
	}{
		{"more replicas than nodes", "lines", 5, adminapi.CodeConflict},
		{"no replica", "lines", 0, adminapi.CodeInvalid},
		{"an unknown topic", "none", 3, adminapi.CodeNotFound},
		{"fewer replicas than min.insync.replicas allows", "careful", 1, adminapi.CodeConflict},
	} {
		if err := w.survey().SetFactor(ctx, row.topic, row.factor); codeOf(err) != row.want {
			t.Errorf("%s: %v", row.name, err)
		}
	}
	w.apply(&fsm.UpdateNode{Name: "n4", State: fsm.NodeDraining})
	wantRefusal(t, w.survey().SetFactor(ctx, "lines", 4), adminapi.CodeConflict)
	if w.rng().Factor != 3 {
		t.Fatalf("factor %d", w.rng().Factor)
	}
}

func TestChanging_NamesTheNodeOfTheTargetThatIsDown(t *testing.T) {
	w := newWorld(t)
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{
		Range: lines, Nodes: []vtop.NodeName{"n1", "n2"}, Factor: 2, Transfer: fsm.Transfer{Origin: fsm.OriginOperator},
	}}})
	w.down["n2"] = true
	got := w.survey().Changing(must2(w.state.TopicByName("lines")))
	if len(got) != 1 || got[0].Reason != "n2 is in the target but is not alive" {
		t.Fatalf("changing %+v", got)
	}
}
