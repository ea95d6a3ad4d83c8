package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// id returns nil if there is no transaction.
func (t Transaction) id() *string {
	if t.ID == "" {
		return nil
	}
	return &t.ID
}

// begin makes the writer use a transaction, unless that is the zero value. Its batches open the transaction (KIP-890).
func (w *writer) begin(ctx context.Context, t Transaction) error {
	if t.ID == "" {
		return nil
	}
	w.transaction = t
	return w.identify(ctx, fmt.Sprintf("begin a transaction of %q", t.ID))
}

// end commits the writer's transaction, or aborts it after a failure. An interrupt aborts it too, because it may have
// ended the program that writes the input.
func (w *writer) end(ctx context.Context, failure error) (Outcome, error) {
	t := w.transaction
	if t.ID == "" {
		return "", failure
	}
	if failure == nil {
		failure = ctx.Err()
	}
	if failure != nil || t.Abort {
		ctx, cancel := context.WithTimeout(context.Background(), graceTime)
		defer cancel()
		if err := w.decide(ctx, false); err != nil && !fenced(err) && !fenced(failure) {
			failure = errors.Join(failure, fmt.Errorf("the transaction may hold readers back until its timeout: %w",
				explain(err, "abort it")))
		}
		return Aborted, failure
	}
	if err := w.decide(ctx, true); err != nil {
		// Even a refusal may answer the repeat of a commit that has succeeded, if another producer has taken the id since.
		return Unknown, explain(err, "commit the transaction")
	}
	return Committed, nil
}

// decide commits or aborts the transaction, if a batch may have opened it.
func (w *writer) decide(ctx context.Context, commit bool) error {
	if !w.sent {
		return nil
	}
	return w.retry(ctx, "the end of the transaction", func(ctx context.Context) error {
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID, req.Commit = w.transaction.ID, commit
		req.ProducerID, req.ProducerEpoch = w.producer.ID, w.producer.Epoch
		resp, err := req.RequestWith(ctx, w)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func fenced(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
}
