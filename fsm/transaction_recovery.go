package fsm

import (
	"math"
	"slices"

	"github.com/vtop-log/vtop"
)

// What the recoveries of a range and of the metadata do to transactions.

// recoverTransactionsOn aborts the open transactions of a recovered range, because it may have lost their records. If
// the floor has fallen, markers may be lost that were no longer due. A later marker of the same producer must not
// decide their spans, so the due markers are dropped, and the leader aborts all spans (Range.AbortSpansBelow).
func (d *draft) recoverTransactionsOn(r vtop.Range, floorFell bool) {
	if floorFell {
		d.dropMarkers(r, math.MaxUint64)
	}
	for _, t := range slices.Collect(d.s.OpenTransactionsOn(r)) {
		d.putTransaction(d.end(t, forcedAbort, t.UsedAt), t.UsedAt)
	}
}

// CommitMarker identifies a commit marker in a log.
type CommitMarker struct {
	ProducerID int64
	// Number is what MarkerNumber returns for the transaction.
	Number int32
}

// Committed reports whether a surviving replica has the commit marker of an open transaction. Then the decision was in
// a lost entry, and readers may have seen the records.
func (s Survivor) Committed(t *Transaction) bool {
	marker := CommitMarker{ProducerID: t.Producer.ID, Number: MarkerNumber(t.Number)}
	return slices.ContainsFunc(t.Open.Ranges, func(r vtop.Range) bool {
		return slices.Contains(s.Replicas[r].Commits, marker)
	})
}

// endTransactions decides all open transactions. It must run before the ranges are recovered, which would abort them.
// It allocates no producer id, because lost entries may have used the next ones.
func (r recovering) endTransactions() {
	for _, old := range slices.Collect(r.s.OpenTransactions()) {
		t, commit := *old, r.from.Committed(old)
		r.decide(old, commit, old.Producer.Epoch+1, r.from.At)
		if t.Open = nil; commit && old.Open.Implicit {
			t.Last = Ending{Producer: old.Producer, Commit: true, Forced: true}
		}
		r.putTransaction(&t, r.from.At)
	}
}

// replaceProducers gives every transactional id a new producer id, because lost entries may have fenced the present
// one. It must run after the counters have skipped ahead.
//
// A commit can still be repeated if its epoch covered no other transaction. The answer is the old producer, so that the
// client stays fenced.
func (r recovering) replaceProducers() {
	for _, old := range slices.Collect(r.s.Transactions()) {
		t := *old
		t.Producer, t.Previous, t.Last = r.newProducer(), Producer{}, Ending{}
		if last := old.Last; last.Commit && last.Next != last.Producer {
			t.Last = Ending{Producer: last.Producer, Next: last.Producer, Commit: true, Forced: last.Forced}
		}
		r.putTransaction(&t, r.from.At)
	}
}
