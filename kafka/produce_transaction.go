package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	levels "github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
)

const (
	// abortableVersion is the first version of Produce whose clients know TRANSACTION_ABORTABLE.
	abortableVersion = 11
	// implicitVersion is the first version of Produce that adds its ranges to the transaction (KIP-890).
	implicitVersion = 12
	// movedChecks gives the addition of ranges half a second to end by itself after their leases have moved.
	movedChecks = 5
)

// transactionalWrite is the state of a Produce request with a transactional id.
type transactionalWrite struct {
	id string
	// implicitOnly is true for a request of the second generation until its ranges were added.
	implicitOnly bool
	// producer is that of the first transactional batch.
	producer *fsm.Producer
	// outside has the batches whose range was not part of the transaction in this node's state.
	outside []outsideBatch
}

type outsideBatch struct {
	part  *producePart
	batch batch.Batch
}

// beginTransactional checks that the client may use a transactional id.
func (a *admission) beginTransactional(id string) error {
	if err := a.frame.authorize(acl.TransactionalID, id); err != nil {
		return err
	}
	if !levels.Enabled(levels.Transactions, a.state.Cluster().Level) {
		if a.catchUp(); a.catchUpErr != nil {
			return a.catchUpErr
		}
		if err := levels.Require(levels.Transactions, a.state.Cluster().Level, "a transactional producer"); err != nil {
			return refuse(kerr.TransactionalIDAuthorizationFailed, err.Error())
		}
	}
	a.txn = &transactionalWrite{id: id, implicitOnly: a.frame.version >= implicitVersion}
	a.conn.traffic.SetTransactionalID(id)
	return nil
}

// transactionalPart admits a transactional batch, or leaves it to finishTransactional.
func (a *admission) transactionalPart(part *producePart, b batch.Batch) {
	t, p := a.txn, fsm.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
	if t == nil {
		part.fail(refuse(kerr.TransactionalIDAuthorizationFailed, "the batch is transactional, but the request has no "+
			"transactional id"))
		return
	}
	if t.producer = cmp.Or(t.producer, &p); *t.producer != p {
		part.fail(refusef(kerr.InvalidProducerIDMapping, "the request has batches of producer %d with epoch %d and of "+
			"producer %d with epoch %d: a transaction has one", t.producer.ID, t.producer.Epoch, p.ID, p.Epoch))
		return
	}
	if errors.Is(a.admit(part, b), vtop.ErrNotInTransaction) {
		part.reopen()
		t.outside = append(t.outside, outsideBatch{part, b})
	}
}

// finishTransactional admits the batches that were outside of the transaction, after one Raft round for all of them.
// Clients treat a refusal as fatal or abort the transaction, so it never comes from a state that may be behind.
func (a *admission) finishTransactional() {
	if a.txn == nil || len(a.txn.outside) == 0 {
		return
	}
	err := a.joinTransaction()
	a.txn.implicitOnly = false
	for _, o := range a.txn.outside {
		if err != nil {
			o.part.fail(err)
		} else if errors.Is(a.admit(o.part, o.batch), vtop.ErrNotInTransaction) {
			o.part.result.Err = a.whyOutside(o.part.result.Err)
		}
	}
}

// joinTransaction adds the ranges to the transaction, or catches up if the client has done that itself.
func (a *admission) joinTransaction() error {
	t := a.txn
	if t.id == "" {
		return refuse(kerr.InvalidRequest, "the transactional id is empty")
	}
	if a.frame.version < implicitVersion || len(t.id) > fsm.MaxTransactionalID { // no such id exists
		if !a.caughtUp {
			a.catchUp()
		}
		return transactionError(a.catchUpErr)
	}
	add := fsm.RangeAddition{ID: t.id, Producer: *t.producer}
	for _, o := range t.outside {
		add.Ranges = append(add.Ranges, o.part.r)
	}
	ctx, cancel := context.WithDeadline(admit.WithClient(a.conn.ctx, a.conn.sender(a.frame)), a.roomBy)
	defer cancel()
	// A Raft leader that this node cannot reach moves its leases. Their clients must not wait for the timeout.
	attempt, stop := parallel.Until(ctx, movedChecks, func() bool {
		return !slices.ContainsFunc(add.Ranges, a.conn.server.holdsLease)
	})
	defer stop()
	err := a.conn.server.node.AddRanges(attempt, add)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: the lease has moved while the range was being added to the transaction", vtop.ErrNotLeader)
	}
	return transactionError(err)
}

// holdsLease reports whether the metadata names this node as the holder of a range.
func (s *Server) holdsLease(r vtop.Range) bool {
	rg, ok := s.node.State().Range(r)
	return ok && rg.Lease.Holder == s.node.Self()
}

// whyOutside returns the error for a batch that is not part of a transaction in an up-to-date state.
func (a *admission) whyOutside(err error) error {
	if refused := a.conn.server.node.State().CheckProducer(a.txn.id, *a.txn.producer); refused != nil {
		return transactionError(refused)
	}
	if a.frame.version >= abortableVersion {
		return refuse(kerr.TransactionAbortable, err.Error())
	}
	return err
}

// transactionError returns the error of Produce for one of the metadata, or nil for nil. No batch was appended, so
// after any temporary error the client may simply retry.
func transactionError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, refusal(fsm.CodeProducerFenced)):
		return refuse(kerr.InvalidProducerEpoch, err.Error())
	case errors.Is(err, refusal(fsm.CodeUnknownProducer)):
		return refuse(kerr.InvalidProducerIDMapping, err.Error())
	case errors.Is(err, refusal(fsm.CodeLimit)), errors.Is(err, refusal(fsm.CodeInvalid)):
		return refuse(kerr.TransactionAbortable, err.Error())
	}
	return refuse(kerr.NotEnoughReplicas, "cannot verify the transaction: "+err.Error())
}
