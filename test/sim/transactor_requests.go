package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// The requests of a transactor. Each does on the node what package kafka does for it.

// request is the part of a request that runs on a node.
type request[A any] func(context.Context, *process) (A, error)

func (p *transactor) writer() fsm.Writer {
	return fsm.Writer{ID: p.id, Producer: p.producer, Implicit: p.implicit}
}

// isFatal reports whether a Kafka client gives up its transaction after an error.
func isFatal(err error) bool {
	if r, ok := errors.AsType[*fsm.Refusal](err); ok {
		return r.Code == fsm.CodeProducerFenced || r.Code == fsm.CodeUnknownProducer || r.Code == fsm.CodeTransactionState
	}
	return errors.Is(err, vtop.ErrNotInTransaction) || errors.Is(err, vtop.ErrOutOfOrderSequence) ||
		errors.Is(err, vtop.ErrStaleProducerEpoch)
}

// retry repeats a request to the coordinator until it succeeds or fails fatally, each time on a new connection.
func (p *transactor) retry(ctx context.Context, send func() error) error {
	for {
		if p.coordinator != "" {
			if err := send(); err == nil || isFatal(err) {
				return err
			}
		}
		if err := p.reconnect(ctx); err != nil {
			return err
		}
	}
}

// reconnect asks some node for the coordinator. The id and its group have one name, and so one coordinator.
func (p *transactor) reconnect(ctx context.Context) error {
	h := p.world.hosts[p.rng.IntN(len(p.world.hosts))]
	name, err := ask(ctx, p.client, h.name, func(ctx context.Context, q *process) (vtop.NodeName, error) {
		c, err := q.core.Load().Transactions()
		if err != nil {
			return "", err
		}
		return c.Holder(ctx, p.id)
	})
	if err == nil {
		p.coordinator = name
	}
	err = p.pause(ctx, 40)
	p.connected = time.Now()
	return err
}

// askCoordinator sends one request. The node gives up when the client does, because the first generation cannot keep a
// late offset out of the next transaction.
func askCoordinator[A any](ctx context.Context, p *transactor, serve request[A]) (A, error) {
	deadline := time.Now().Add(requestTimeout)
	return ask(ctx, p.client, p.coordinator, func(ctx context.Context, q *process) (A, error) {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return serve(ctx, q)
	})
}

func (p *transactor) init(ctx context.Context, timeout time.Duration) (fsm.Producer, error) {
	return askCoordinator(ctx, p, func(ctx context.Context, q *process) (fsm.Producer, error) {
		c, err := q.core.Load().Transactions()
		if err != nil {
			return fsm.Producer{}, err
		}
		return c.Init(ctx, p.id, fsm.Producer{}, int32(timeout.Milliseconds()))
	})
}

var errUnstable = errors.New("a transaction has a pending offset")

// stableOffset is OffsetFetch with require_stable.
func (p *transactor) stableOffset(ctx context.Context) (int64, error) {
	return askCoordinator(ctx, p, func(ctx context.Context, q *process) (int64, error) {
		groups, err := q.core.Load().Groups()
		if err != nil {
			return 0, err
		}
		st, err := groups.Read().Offsets(ctx, p.id, nil, -1)
		if err != nil {
			return 0, err
		}
		if st.OffsetPending(p.id, p.world.r(0)) {
			return 0, errUnstable
		}
		if o, ok := st.Offset(p.id, p.world.r(0)); ok {
			return int64(o.Offset), nil
		}
		return 0, nil
	})
}

// addRange is AddPartitionsToTxn.
func (p *transactor) addRange(ctx context.Context, r vtop.Range) error {
	w, connected := p.writer(), p.connected
	_, err := askCoordinator(ctx, p, func(ctx context.Context, q *process) (none struct{}, _ error) {
		c, err := q.core.Load().Transactions()
		if err != nil {
			return none, err
		}
		return none, c.AddRanges(ctx, w, []vtop.Range{r}, connected)
	})
	return err
}

// addGroup is AddOffsetsToTxn.
func (p *transactor) addGroup(ctx context.Context) error {
	w, connected := p.writer(), p.connected
	_, err := askCoordinator(ctx, p, func(ctx context.Context, q *process) (none struct{}, _ error) {
		c, err := q.core.Load().Transactions()
		if err != nil {
			return none, err
		}
		return none, c.AddGroup(ctx, w, p.id, connected)
	})
	return err
}

// sendOffset adds the group's offset to the transaction.
func (p *transactor) sendOffset(ctx context.Context, offset int64) error {
	if !p.implicit {
		if err := p.retry(ctx, func() error { return p.addGroup(ctx) }); err != nil {
			return err
		}
	}
	w, commit := p.writer(), group.Commit{Group: p.id, Claim: group.Claim{Generation: -1},
		Offsets: []fsm.GroupOffset{{Range: p.world.r(0), Offset: vtop.Offset(offset)}}}
	return p.retry(ctx, func() error {
		errs, err := askCoordinator(ctx, p, func(ctx context.Context, q *process) ([]error, error) {
			groups, err := q.core.Load().Groups()
			if err != nil {
				return nil, err
			}
			return groups.CommitIn(ctx, w, commit)
		})
		return errors.Join(append(errs, err)...)
	})
}

// ending returns EndTxn on the present connection.
func (p *transactor) ending(commit bool) request[fsm.Producer] {
	w, connected := p.writer(), p.connected
	return func(ctx context.Context, q *process) (fsm.Producer, error) {
		c, err := q.core.Load().Transactions()
		if err != nil {
			return fsm.Producer{}, err
		}
		return c.End(ctx, w, commit, connected)
	}
}

// produceIn serves Produce with a transactional batch.
func (p *process) produceIn(ctx context.Context, w fsm.Writer, r vtop.Range, b batch.Batch) (vtop.Offset, error) {
	base, err := p.appendIn(ctx, r, w.ID, w.Implicit, b)
	if !errors.Is(err, vtop.ErrNotInTransaction) {
		return base, err
	}
	if w.Implicit {
		err = p.engine().AddRanges(ctx, fsm.RangeAddition{ID: w.ID, Producer: w.Producer, Ranges: []vtop.Range{r}})
	} else {
		err = p.readMetadata(ctx)
	}
	if err != nil {
		return 0, err
	}
	return p.appendIn(ctx, r, w.ID, false, b)
}

func (p *process) appendIn(ctx context.Context, r vtop.Range, id string, implicitOnly bool,
	b batch.Batch) (vtop.Offset, error) {
	answer := make(chan vtop.AppendResult, 1)
	p.engine().AppendTransactional(r, id, implicitOnly, slices.Clone(b), func(res vtop.AppendResult) {
		if res.Err == nil && !p.dead.Load() {
			p.host.world.oracle.acknowledging(r, res.Base+vtop.Offset(b.LastOffsetDelta())+1)
		}
		answer <- res
	})
	select {
	case res := <-answer:
		if errors.Is(res.Err, vtop.ErrOutOfOrderSequence) || errors.Is(res.Err, vtop.ErrStaleProducerEpoch) {
			return 0, cmp.Or(p.engine().Confirm(ctx, []vtop.Range{r})[0], res.Err) // a deposed leader lacks batches
		}
		return res.Base, res.Err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}
