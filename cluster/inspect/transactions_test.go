package inspect

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var opened = time.UnixMilli(1_000_000)

// newestWorld is at the highest feature level.
func newestWorld(t *testing.T) *world {
	w := newWorld(t)
	for _, n := range slices.Collect(w.state.Nodes()) {
		upgraded := n.Identity
		upgraded.Incarnation, upgraded.BootNonce, upgraded.MaxLevel = 2, uuid(300+uint64(n.Broker)), fsm.LevelMax
		w.apply(&fsm.RegisterNode{Name: n.Name, Identity: upgraded})
	}
	w.apply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	return w
}

// transactionWorld has the idle id "idle", and an open transaction on lines/0 for each other id.
func transactionWorld(t *testing.T, ids ...string) *world {
	w := newestWorld(t)
	for _, id := range append(ids, "idle") {
		slot := w.state.Coordinator(fsm.TransactionSlot(id))
		w.apply(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{
			{Slot: slot.Slot, Holder: "n2", Incarnation: 2, Expected: slot.Epoch}}})
		out := w.apply(&fsm.UpdateGroups{Node: "n2", Incarnation: 2, Sequence: w.state.Index(), Items: []fsm.GroupItem{{
			Epoch:       slot.Epoch + 1,
			Transaction: &fsm.TransactionChange{Action: fsm.TransactionInit, Writer: fsm.Writer{ID: id}, TimeoutMS: 900_000}}}})
		if id != "idle" {
			w.apply(&fsm.AddRanges{At: opened.UnixMilli(),
				Items: []fsm.RangeAddition{{ID: id, Producer: out.Items[0].Producer, Ranges: []vtop.Range{lines}}}})
		}
	}
	return w
}

func TestStatus_NamesTransactionsThatHoldReadersBack(t *testing.T) {
	sv := transactionWorld(t, "busy", "gone", "odd\x1b; rm").survey().Survey
	on := func(id, host string, connected bool, last int64) adminapi.LocalProducer {
		return adminapi.LocalProducer{ID: id, TransactionClient: adminapi.TransactionClient{ClientID: "app", Host: host,
			Connected: connected, LastRequest: time.Unix(last, 0)}}
	}
	sv.Locals["n1"].Producers = []adminapi.LocalProducer{on("busy", "old", false, 9), on("gone", "old", false, 1)}
	sv.Locals["n2"].Producers = []adminapi.LocalProducer{on("busy", "h1", true, 1), on("gone", "h2", false, 2)}
	for age, want := range map[time.Duration][]string{
		29 * time.Second: nil,
		time.Minute: {
			`gone has been open for 1m0s and holds back read_committed readers of lines/0; its client "app" on h2 has`,
			"knows its client: restart its producer, or discard its records with vtopctl txn abort ID; otherwise it times " +
				"out in 14m0s"},
		time.Hour: {`its client is "app" on h1`, "txn abort gone; its timeout has passed", "odd"},
	} {
		var s adminapi.Status
		diagnosis.Diagnosis{Survey: sv}.CheckTransactions(&s, opened.Add(age))
		if len(s.Problems) != len(want) {
			t.Fatalf("after %s: %+v, want %q", age, s.Problems, want)
		}
		for i, p := range s.Problems {
			if got := p.Message + ": " + p.Hint; !strings.Contains(got, want[i]) || strings.Contains(got, "\x1b") {
				t.Errorf("after %s: %q, want %q", age, got, want[i])
			}
		}
	}
}

func TestTransactions_AreSelected(t *testing.T) {
	w := transactionWorld(t, "open")
	w.apply(&fsm.CreateTopic{ID: uuid(2), Name: "other", Ranges: [][]vtop.NodeName{{"n1"}}})
	for req, want := range map[adminapi.TransactionsRequest]string{
		{}: "open ", {All: true}: "idle open ", {Topic: "lines"}: "open ", {Topic: "other"}: "",
	} {
		found, err := selectTransactions(w.survey().Survey, req, opened)
		got := ""
		for _, txn := range found {
			got += txn.ID + " "
		}
		if got != want || err != nil {
			t.Errorf("%+v: %q, %v; want %q", req, got, err, want)
		}
	}
}

func TestAbortable_RefusesAnyOtherTransaction(t *testing.T) {
	w := transactionWorld(t, "open", "bytes\xff")
	for req, want := range map[adminapi.TransactionRequest]string{
		{ID: "open"}: "", {ID: "open", Number: 1}: "", {ID: "bytes\ufffd"}: "", {ID: "open", Number: 2}: "not 2",
		{ID: "idle"}: "no open transaction", {ID: "none"}: "not found",
	} {
		if _, err := abortable(w.state, req); (err == nil) != (want == "") || err != nil &&
			!strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", req, err, want)
		}
	}
}

func TestRecoverRange_ListsTheTransactionsThatItAborts(t *testing.T) {
	w := transactionWorld(t, "open")
	w.down["n1"], w.down["n2"], w.ends["n3"] = true, true, 90
	plan, err := w.survey().RecoverRange(t.Context(),
		adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	warned := slices.ContainsFunc(plan.Warnings, func(r adminapi.Reason) bool {
		return strings.Contains(r.Message, "counts as aborted here")
	})
	if !slices.Equal(plan.Transactions, []string{"open"}) || !warned {
		t.Errorf("the plan is %+v", plan)
	}
}
