package fsm

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"

	"github.com/vtop-log/vtop"
)

func everyChange() *TransactionChange {
	return &TransactionChange{Action: TransactionAdd, Writer: Writer{ID: "t", Producer: Producer{2, 3}, Implicit: true},
		TimeoutMS: 4, Ranges: []vtop.Range{rangeID(3, 1)}, GroupSlots: 1 << 63, Number: 5, Index: 6}
}

// transactionState has every field of the objects of transactions set somewhere.
func transactionState(t *testing.T) *State {
	t.Helper()
	w := txnWorld(t)
	open, other, timedOut, done := w.client("open", true), w.client("other", false), w.client("timed out", false),
		w.client("done", true)
	for _, c := range []*client{open, timedOut, done} {
		w.ok(c.add(r0))
		c.follow(c.commit())
	}
	w.ok(open.add(r0, r1))
	other.send(r0, 4)
	open.send(r0, 5)
	w.ok(timedOut.add(r0))
	w.ok(timedOut.timeOut())
	return w.s
}

func TestTransactions_SaveAndLoadEveryField(t *testing.T) {
	s := transactionState(t)
	s.cluster.Level = 3 // that of the golden file
	saved := save(t, s)
	back := mustLoad(t, saved)
	if a, b := contents(s), contents(back); !reflect.DeepEqual(a, b) {
		t.Errorf("saved  %+v\nloaded %+v", a, b)
	}
	golden := hex.EncodeToString(saved) + "\n"
	for _, cmd := range []Command{
		&UpdateGroups{Node: "n1", Incarnation: 1, Sequence: 1, Items: []GroupItem{
			{Epoch: 1, Transaction: everyChange()}, {Group: "g", Epoch: 1, Writer: &everyChange().Writer}}},
		&ReportFloors{Items: []FloorReport{{Range: r0, Epoch: 1, Config: 1, Marked: 7}}},
	} {
		b := mustEncode(t, cmd)
		golden += fmt.Sprintf("%s %x\n", OpOf(cmd), b)
	}
	compareGolden(t, "testdata/transactions.golden", []byte(golden))
}

func TestState_CheckSeesEveryBreachOfTransactions(t *testing.T) {
	good := transactionState(t)
	txn := func(id string, change func(*Transaction)) func(*State) {
		return func(s *State) {
			old, _ := s.Transaction(id)
			t := *old
			change(&t)
			s.txns.set(&t)
		}
	}
	marker := func(m DueMarker) func(*State) { return func(s *State) { _ = s.loadDueMarker(&m) } }
	wantBreaches(t, good, map[string]breach{
		"below the level":         {func(s *State) { s.cluster.Level = LevelFirst }, "feature level 1"},
		"an unassigned producer":  {txn("done", func(t *Transaction) { t.Producer.ID = 99 }), "invalid producer"},
		"the epoch of a marker":   {txn("done", func(t *Transaction) { t.Producer.Epoch = 32767 }), "invalid producer"},
		"a shared producer":       {txn("done", func(t *Transaction) { t.Producer.ID = 1 }), "the same producer id"},
		"open and ended":          {txn("open", func(t *Transaction) { t.Last.Commit = true }), "and the ending"},
		"offsets that hang":       {txn("open", func(t *Transaction) { t.Open = nil }), "transaction is open: false"},
		"a marker of an open one": {marker(DueMarker{r0, 1, 2, 1, true, good.index}), "T1:"},
		"a marker twice":          {marker(DueMarker{r0, 1, 1, 1, true, good.index}), "cannot follow"},
		"a marker of no range":    {marker(DueMarker{rangeID(9, 0), 1, 1, 1, true, 1}), "is unknown"},
		"ranges out of order": {txn("open", func(t *Transaction) {
			t.Open = &OpenTransaction{Ranges: []vtop.Range{r1, r0}}
		}), "out of order"},
		"ranges miscounted":      {func(s *State) { s.txns.unmarked++ }, "I13:"},
		"an id that is not idle": {func(s *State) { s.txns.idle.PopMin() }, "index of idle ids"},
		"an id that is not open": {func(s *State) { s.txns.open.PopMin() }, "index of open transactions"},
		"an index that lags":     {func(s *State) { s.txns.pendingByGroup.PopMin() }, "index by group"},
	})
}
