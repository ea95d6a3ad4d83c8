package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/producers"
)

// Append adds one validated batch to a range that this node leads. It does no disk I/O, except to compare a retry
// with its original. It writes the offset and epoch into b and copies b before it returns. done is called exactly
// once, possibly before Append returns, and never under a lock of this package:
//
//	acks  0: when the batch is admitted;
//	acks  1: when it is durable on this node, or on a majority;
//	acks -1: when it is durable on a majority of the voters, in the epoch that admitted it (I1).
//
// An admitted batch fails with vtop.ErrNotLeader if its epoch ends, and with vtop.ErrTimeout if it waits too long. In
// both cases the outcome is unknown, and the retry of an idempotent producer is deduplicated.
//
// A producer that the log does not know may begin with any sequence number. So a caller with several batches in flight
// must use Write.
func (e *Engine) Append(_ context.Context, r vtop.Range, clientEpoch vtop.Epoch, b batch.Batch, acks int16,
	done func(vtop.AppendResult)) {
	e.append(r, clientEpoch, acks, b, done, func(ld *leadership) (vtop.Offset, *producers.Duplicate, error) {
		return ld.log.AppendLead(ld.epoch, b)
	})
}

// Write has the arguments of Append or, for a transactional batch, of AppendTransactional.
type Write struct {
	Range           vtop.Range
	Batch           batch.Batch
	Acks            int16
	TransactionalID string
	ImplicitOnly    bool
	// Oldest says that the client will send no earlier batch again.
	Oldest bool
}

// Write is like Append and AppendTransactional, but stores no batch while an earlier one may be missing (I14). Without
// w.Oldest, a producer that the log does not know gets vtop.ErrUnknownProducer unless it begins with sequence 0.
func (e *Engine) Write(w Write, done func(vtop.AppendResult)) {
	if w.Batch.IsTransactional() {
		e.writeTransactional(w, done)
		return
	}
	put := func(ld *leadership) (vtop.Offset, *producers.Duplicate, error) {
		return ld.log.AppendInOrder(ld.epoch, w.Batch, nil, w.Oldest)
	}
	e.append(w.Range, vtop.AnyEpoch, w.Acks, w.Batch, done, put)
}

// acksCopy is like acks 0, for the batches of an import. No client can send it.
const acksCopy = math.MinInt16

// append implements Append. put adds b to the log.
func (e *Engine) append(r vtop.Range, clientEpoch vtop.Epoch, acks int16, b batch.Batch, done func(vtop.AppendResult),
	put func(*leadership) (vtop.Offset, *producers.Duplicate, error)) {
	refuse := func(err error) { done(vtop.AppendResult{Base: -1, LogStart: -1, Err: err}) }
	s := e.slots.get(r, false)
	if s == nil {
		refuse(e.notHere(r))
		return
	}
	ld := s.leading.Load()
	if ld == nil {
		refuse(e.notLeading(s))
		return
	}
	ld.gate.Begin()
	defer ld.gate.End()
	switch {
	case ld.hidden:
		refuse(fmt.Errorf("%w: the topic of range %s was deleted", vtop.ErrUnknownRange, r))
		return
	case ld.closed != nil && acks != acksCopy:
		refuse(ld.closed)
		return
	case !e.admitting.Load():
		refuse(fmt.Errorf("%w: node %q is stopping", vtop.ErrNotLeader, e.self))
		return
	case ld.gate.Paused():
		refuse(fmt.Errorf("%w: the lease of range %s is about to move", vtop.ErrOverloaded, r))
		return
	case acks != 0 && ld.full():
		refuse(fmt.Errorf("%w: %d batches of range %s wait for their acknowledgement", vtop.ErrOverloaded, maxPending, r))
		return
	}
	if err := checkEpoch(r, clientEpoch, ld.epoch); err != nil {
		refuse(err)
		return
	}
	base, dup, err := put(ld)
	if err != nil {
		refuse(e.appendRefused(err))
		return
	}
	defer s.touch()
	last := base + vtop.Offset(b.LastOffsetDelta())
	if dup != nil {
		base, last = dup.Base, dup.Last
	} else {
		ld.wakeFlows()
		e.metrics.appends.Add(1)
		e.Pressure.appended.Add(uint64(len(b)))
	}
	if acks == 0 || acks == acksCopy {
		done(vtop.AppendResult{Base: base, LogStart: ld.visibleStart()})
		return
	}
	ld.admit(base, last, acks, done)
}

// appendRefused converts an error of the log to the error for the client.
func (e *Engine) appendRefused(err error) error {
	switch {
	case errors.Is(err, vtop.ErrFenced):
		return fmt.Errorf("%w: %w", vtop.ErrNotLeader, err)
	case errors.Is(err, vtop.ErrNoSpace):
		e.metrics.noSpace.Add(1)
	case errors.Is(err, vtop.ErrStorage):
		return fmt.Errorf("%w: %w", vtop.ErrNotLeader, err)
	}
	return err
}
