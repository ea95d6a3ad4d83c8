package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

// Outcome is how the producer has ended a transaction.
type Outcome int

// The values of Outcome. Unknown means that a commit was sent, but not confirmed.
const (
	Committed Outcome = iota + 1
	Aborted
	Unknown
)

// Transaction is a transaction of a Ledger. It has the records with the ids from First to before End.
type Transaction struct {
	First, End uint64
	Outcome    Outcome
}

const (
	// commitsPerSecond sets the size of a transaction, which has at least one record for each range.
	commitsPerSecond = 10
	// abortEvery says that each fifth transaction is aborted.
	abortEvery = 5
	// failurePause follows a transaction that has failed.
	failurePause = 100 * time.Millisecond
)

// writeTransactions commits records at the configured rate until ctx ends. The aborted ones are additional, so that
// they cause no pause. The last transaction may continue until patient ends.
func (l *Ledger) writeTransactions(ctx, patient context.Context) {
	size := uint64(max(l.cfg.PerSecond/commitsPerSecond, int(l.cfg.Ranges), 1))
	due, first := time.Now(), l.cfg.First
	for n := 1; wait.Sleep(ctx, max(0, time.Until(due))) == nil && l.takeTurn(ctx) == nil; n++ {
		commit := n%abortEvery != 0
		err := l.transact(patient, Transaction{First: first, End: first + size}, commit)
		<-l.turn
		first += size
		if err != nil {
			due = time.Now().Add(failurePause)
		} else if commit && l.cfg.PerSecond > 0 {
			due = due.Add(time.Duration(size) * time.Second / time.Duration(l.cfg.PerSecond))
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// transact writes one transaction, and records its outcome.
func (l *Ledger) transact(ctx context.Context, t Transaction, commit bool) error {
	var records []*kgo.Record
	for id := t.First; id < t.End; id++ {
		records = append(records, l.record(id))
	}
	sent := time.Now()
	err := l.client.BeginTransaction()
	if err == nil {
		err = l.client.ProduceSync(ctx, records...).FirstErr()
	}
	if t.Outcome = Aborted; err == nil && commit {
		t.Outcome = Unknown
		if err = l.client.EndTransaction(ctx, kgo.TryCommit); err == nil {
			t.Outcome = Committed
		}
	}
	if t.Outcome != Committed { // after an error, this also lets the client recover
		err = errors.Join(err, l.client.EndTransaction(ctx, kgo.TryAbort))
	}

	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent += int64(len(records))
	l.transactions = append(l.transactions, t)
	for i, r := range records {
		if id := t.First + uint64(i); err != nil {
			l.given = append(l.given, Attempt{ID: id, Range: r.Partition, Sent: sent, Err: fmt.Errorf("record %d: %w", id, err)})
		} else if t.Outcome == Committed {
			l.acks = append(l.acks, Ack{ID: id, Range: r.Partition, Offset: r.Offset, Sent: sent, At: now})
		}
	}
	return err
}

// Transactions returns the transactions that have ended so far.
func (l *Ledger) Transactions() []Transaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.transactions)
}

// CheckTransactions checks K7. read has what a read_committed consumer gets from all ranges. If retention has deleted
// some of it (trimmed), missing records prove nothing.
func CheckTransactions(transactions []Transaction, read []Read, trimmed bool) (out []Breach) {
	visible := make(map[uint64]bool, len(read))
	for _, r := range read {
		visible[r.ID] = true
	}
	for _, t := range transactions {
		seen, size := uint64(0), t.End-t.First
		for id := t.First; id < t.End; id++ {
			if visible[id] {
				seen++
			}
		}
		var was string
		switch incomplete := seen < size && !trimmed; {
		case t.Outcome == Aborted && seen > 0:
			was = "aborted"
		case t.Outcome == Committed && incomplete:
			was = "committed"
		case t.Outcome == Unknown && seen > 0 && incomplete:
			was = "not confirmed"
		default:
			continue
		}
		out = append(out, Breachf(K7, "the transaction of records %d to %d was %s, but %d of its %s %s visible", t.First,
			t.End-1, was, seen, phrase.Counted(size, "record"), phrase.Plural(seen, "is", "are")))
	}
	return out
}
