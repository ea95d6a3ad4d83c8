package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// startRepair gives lines/0 a target, as the Raft leader or another operator does.
func (w *world) startRepair(origin fsm.RepairOrigin, third vtop.NodeName) {
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{Range: lines, Nodes: []vtop.NodeName{"n1", "n2", third},
		Transfer: fsm.Transfer{Origin: origin}}}})
}

// An operator cannot know which repairs the cluster has just started, so no option that only tunes the copy is refused.
func TestSubmitRepairs_JoinsTheRepairsOfTheCluster(t *testing.T) {
	for name, start := range map[string]func(*world) (destination string){
		"healing in place":     func(w *world) string { w.lose("n3"); w.startRepair(fsm.OriginHeal, "n3"); return "n3" },
		"healing on a new one": func(w *world) string { w.lose("n3"); w.startRepair(fsm.OriginHeal, "n4"); return "n4" },
		"a drain":              func(w *world) string { w.startRepair(fsm.OriginDrain, "n4"); return "n4" },
		"balancing":            func(w *world) string { w.startRepair(fsm.OriginBalance, "n4"); return "n4" },
		"a damaged segment": func(w *world) string {
			problem("n3", kind.Damaged)(w)
			w.apply(&fsm.FillHoles{Items: []fsm.NodeRange{{Range: lines, Node: "n3"}},
				Transfer: fsm.Transfer{Origin: fsm.OriginHeal}})
			return "n3"
		},
	} {
		for flag, req := range map[string]adminapi.RepairRequest{
			"": {}, "--seal-tail": {SealTail: true}, "--max-rate": {MaxRate: 1 << 20}, "--source": {Sources: []string{"n2"}},
		} {
			for _, req.All = range []bool{false, true} {
				w := newWorld(t)
				req.Topic, req.Destination = "lines", start(w)
				got, err := w.survey().SubmitRepairs(t.Context(), req)
				if err != nil || len(got) != 1 || got[0].ID != 1 || got[0].Outcome != "" || w.state.ActiveRepairCount() != 1 ||
					!strings.Contains(got[0].Warning, flag) || (flag == "") != (got[0].Warning == "") {
					t.Errorf("%s, %+v: got %+v, %v, want repair 1 and a warning of %q", name, req, got, err, flag)
				}
			}
		}
	}
}

func TestSubmitRepairs_AllJoinsEveryRepairOfTheNode(t *testing.T) {
	for _, row := range []struct {
		name   string
		origin fsm.RepairOrigin
		to     vtop.NodeName
	}{
		{"an earlier command started it", fsm.OriginOperator, "n3"},
		{"healing rebuilds the lost replica on another node", fsm.OriginHeal, "n4"},
	} {
		w := newWorld(t)
		w.lose("n3")
		w.startRepair(row.origin, row.to)
		target := w.target()
		got, err := w.survey().SubmitRepairs(t.Context(), adminapi.RepairRequest{Destination: "n3", All: true, SealTail: true})
		if err != nil || len(got) != 1 || got[0].ID != 1 || got[0].Destination != string(row.to) || w.target() != target {
			t.Errorf("%s: got %+v, %v and the target %s", row.name, got, err, w.target())
		}
	}
}

// Healing starts only a few repairs at a time, so the result must not depend on whether it has reached an empty range.
func TestSubmitRepairs_AllRebuildsAnEmptyRange(t *testing.T) {
	w, empty := newWorld(t), vtop.Range{Topic: uuid(2)}
	w.apply(&fsm.CreateTopic{ID: empty.Topic, Name: "empty", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}}})
	r, _ := w.state.Range(empty)
	rep, _ := r.VoterOn("n3")
	n, _ := w.state.Node("n3")
	w.apply(&fsm.MarkReplicasLost{Node: "n3", Storage: n.Storage, Incarnation: n.Incarnation, Reason: "it is gone",
		Items: []fsm.LostReplica{{Range: empty, ReplicaID: rep.ID}}})
	got, err := w.survey().SubmitRepairs(t.Context(), adminapi.RepairRequest{Destination: "n3", All: true, SealTail: true})
	if err != nil || len(got) != 1 || got[0].ID == 0 || got[0].SealTail {
		t.Errorf("got %+v, %v, want a repair that seals nothing", got, err)
	}
}

func TestSubmitRepairs_DoesNotJoinAMoveOfAnotherReplica(t *testing.T) {
	w := newWorld(t)
	w.startRepair(fsm.OriginHeal, "n4")
	_, err := w.survey().SubmitRepairs(t.Context(), moveTo("n4", "n2"))
	wantRefusal(t, err, adminapi.CodeConflict)
}

func TestSettled_NotWhileANodeAndTheMetadataDiffer(t *testing.T) {
	for _, req := range []adminapi.RepairRequest{repairOf("n3"), {Destination: "n3", All: true}} {
		p := newWorld(t).survey()
		if !p.Settled(req) {
			t.Errorf("%+v: a healthy node is not settled", req)
		}
		for _, role := range []string{"idle", "lost"} {
			if p.Ranges["n3"][lines].Role = role; p.Settled(req) {
				t.Errorf("%+v: a voter that is %s is settled", req, role)
			}
		}
		if delete(p.Ranges["n3"], lines); p.Settled(req) {
			t.Errorf("%+v: a voter that its node does not report is settled", req)
		}
	}
}
