package inspect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// claim starts a node with another disk.
func (w *world) claim(node vtop.NodeName) {
	old, _ := w.state.Node(node)
	id := old.Identity
	id.Storage, id.RaftID, id.BootNonce = uuid(900), "raft-other", uuid(901)
	_, _ = w.propose(&fsm.RegisterNode{Name: node, Identity: id}) // refused, but the claim is recorded
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%v does not contain %q", got, want)
	}
}

func TestReplace_DoesNotRelyOnAnOfflineVoter(t *testing.T) {
	w := newWorld(t)
	w.claim("n2")
	wantText(t, w.status(w.without("n2", "n3")).PendingNodes, "bring n3 back")
	req := adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n2"}
	_, err := w.survey().ReplaceNode(t.Context(), req)
	wantRefusal(t, err, adminapi.CodeConflict)
	wantText(t, err, "lines/0 [0, 100)")
	req.AcceptDataLoss = true
	_, err = w.survey().ReplaceNode(t.Context(), req)
	must(t, err)
}

func TestRecover_PointsToALostReplicaWithMoreRecords(t *testing.T) {
	w := newWorld(t)
	w.lose("n1")
	w.apply(&fsm.GrantLeases{Items: []fsm.Grant{{Range: lines, Holder: "n3", Incarnation: 1, Expected: 1}}})
	w.ends["n3"], w.lostFiles = 90, "n1"
	plan, err := w.without("n2").RecoverRange(t.Context(),
		adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", DryRun: true})
	must(t, err)
	wantText(t, plan.Warnings, "--from n1 loses less")

	// Case: the advice can be followed, although n3 is alive and holds a lease that it cannot start.
	plan, err = w.survey().RecoverRange(t.Context(),
		adminapi.RecoverRequest{RangeRequest: linesRange, From: "n1", AcceptDataLoss: true})
	must(t, err)
	if !plan.Applied || len(plan.Lost) != 0 {
		t.Errorf("plan %+v", plan)
	}
}

// The floor in the metadata lags, so it does not prove that the last voter has every acknowledged record.
func TestRecover_WarnsOfRecordsAboveTheFloor(t *testing.T) {
	w := newWorld(t)
	w.lose("n1")
	w.lose("n2")
	plan, err := w.survey().RecoverRange(t.Context(),
		adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", DryRun: true})
	must(t, err)
	wantText(t, plan.Warnings, "may have acknowledged records from offset 100")
}
