package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Transaction makes Produce write all records or none. The zero value is no transaction.
type Transaction struct {
	// ID is the transactional id. Produce fences any other producer that has it.
	ID      string
	Timeout time.Duration
	// Abort ends the transaction with an abort, even if all records were written.
	Abort bool
}

// Outcome says how a transaction has ended.
type Outcome string

// The values of Outcome.
const (
	Committed Outcome = "committed"
	Aborted   Outcome = "aborted"
	Unknown   Outcome = "unknown"
)

func (t Transaction) options() []kgo.Opt {
	if t.ID == "" {
		return nil
	}
	return []kgo.Opt{kgo.TransactionalID(t.ID), kgo.TransactionTimeout(t.Timeout)}
}

// begin starts the target's transaction, if it has one.
func (p *producer) begin(ctx context.Context) error {
	id := p.target.Transaction.ID
	if id == "" {
		return nil
	}
	return p.retry(ctx, func(ctx context.Context) error {
		_, _, err := p.client.ProducerID(ctx) // unlike BeginTransaction, it can be interrupted
		if err == nil {
			err = p.client.BeginTransaction()
		}
		if err != nil {
			return explain(err, fmt.Sprintf("begin a transaction of %q", id))
		}
		return nil
	})
}

// end commits the target's transaction, or aborts it after a failure. An interrupt aborts it too, because it may have
// ended the program that writes the input.
func (p *producer) end(ctx context.Context, failure error) (Outcome, error) {
	t := p.target.Transaction
	if t.ID == "" {
		return "", failure
	}
	if failure == nil {
		failure = ctx.Err()
	}
	if failure != nil || t.Abort {
		ctx, cancel := context.WithTimeout(context.Background(), graceTime)
		defer cancel()
		err := p.client.AbortBufferedRecords(ctx)
		if err == nil {
			err = p.client.EndTransaction(ctx, kgo.TryAbort)
		}
		if err != nil && !fenced(err) && !fenced(failure) {
			failure = errors.Join(failure, fmt.Errorf("the transaction may hold readers back until its timeout: %w",
				explain(err, "abort it")))
		}
		return Aborted, failure
	}
	ctx, cancel := context.WithTimeout(ctx, p.patience)
	defer cancel()
	if err := p.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		// Even a refusal may answer the repeat of a commit that has succeeded, if another producer has taken the id since.
		return Unknown, explain(err, "commit the transaction")
	}
	return Committed, nil
}

func fenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
}
