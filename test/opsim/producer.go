package opsim

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// The requests of producers. Each does on the node what package kafka does for it, and records the result in the model.

// plainGroup commits its offsets without transactions.
const plainGroup = "readers"

var transactionalIDs = []string{"p", "q"}

func (p *producer) writer() fsm.Writer { return fsm.Writer{ID: p.id, Producer: p.as} }

func buildBatch(value string, by *batch.Producer) batch.Batch {
	b := batch.Build(batch.Spec{Producer: by,
		Records: []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}}})
	b.SetTransactional(by != nil)
	return b
}

// produce repeats an append until it is acknowledged, and adds its record to a topic.
func produce(t *topic, r record, send func(done func(vtop.AppendResult))) error {
	err := await("write to "+t.name, func() error {
		done := make(chan vtop.AppendResult, 1)
		send(func(res vtop.AppendResult) { done <- res })
		res := <-done
		r.offset = res.Base
		return res.Err
	})
	if err != nil {
		return err
	}
	return t.acknowledge(r)
}

// write appends a record without a transaction.
func (n *node) write(t *topic, value string) error {
	return produce(t, record{value: value}, func(done func(vtop.AppendResult)) {
		n.Engine().Append(context.Background(), t.rangeID(), vtop.AnyEpoch, buildBatch(value, nil), -1, done)
	})
}

// coordinate repeats a request to the transaction coordinator until it succeeds.
func (n *node) coordinate(what string, send func(context.Context, *cluster.TransactionCoordinator) error) error {
	return await(what, func() error {
		coordinator, err := n.Transactions()
		if err != nil {
			return err
		}
		return send(context.Background(), coordinator)
	})
}

// initProducer starts a producer unless it is running. Its transactions never time out.
func (n *node) initProducer(p *producer) error {
	if p.as != (fsm.Producer{}) {
		return nil
	}
	clear(p.sequences)
	return n.coordinate("start "+p.id, func(ctx context.Context, c *cluster.TransactionCoordinator) (err error) {
		p.as, err = c.Init(ctx, p.id, fsm.Producer{}, math.MaxInt32)
		return err
	})
}

// writeIn appends a record in a producer's transaction.
func (n *node) writeIn(p *producer, t *topic, value string) error {
	if err := n.coordinate("add "+t.name, func(ctx context.Context, c *cluster.TransactionCoordinator) error {
		return c.AddRanges(ctx, p.writer(), []vtop.Range{t.rangeID()}, time.Now())
	}); err != nil {
		return err
	}
	by := &batch.Producer{ID: p.as.ID, Epoch: p.as.Epoch, Sequence: p.sequences[t.id]}
	p.written[t.number] = true
	p.sequences[t.id]++
	return produce(t, record{value: value, openIn: p.id}, func(done func(vtop.AppendResult)) {
		n.Engine().AppendTransactional(t.rangeID(), p.id, false, buildBatch(value, by), done)
	})
}

// commitOf returns the request of a group that has read all of a topic.
func commitOf(name string, t *topic) group.Commit {
	return group.Commit{Group: name, Claim: group.Claim{Generation: -1},
		Offsets: []fsm.GroupOffset{{Range: t.rangeID(), Offset: t.end()}}}
}

// commitOffset commits the end of a topic for plainGroup.
func (n *node) commitOffset(t *topic) error {
	t.offsets[plainGroup] = t.end()
	return await("commit an offset of "+t.name, func() error {
		groups, err := n.Groups()
		if err != nil {
			return err
		}
		errs, err := groups.Commit(context.Background(), commitOf(plainGroup, t))
		return errors.Join(append(errs, err)...)
	})
}

// sendOffset adds the end of a topic to a producer's transaction, as the offset of its group.
func (n *node) sendOffset(p *producer, t *topic) error {
	p.consumed[t.number] = t.end()
	return n.coordinate("send an offset of "+t.name, func(ctx context.Context, c *cluster.TransactionCoordinator) error {
		groups, err := n.Groups()
		if err != nil {
			return err
		}
		if err := c.AddGroup(ctx, p.writer(), p.id, time.Now()); err != nil {
			return err
		}
		errs, err := groups.CommitIn(ctx, p.writer(), commitOf(p.id, t))
		return errors.Join(append(errs, err)...)
	})
}

// endTransaction commits or aborts a producer's transaction.
func (s *site) endTransaction(p *producer, commit bool) error {
	return s.node.coordinate("end "+p.id, func(ctx context.Context, c *cluster.TransactionCoordinator) error {
		next, err := c.End(ctx, p.writer(), commit, time.Now())
		if err == nil {
			s.model.end(p, commit)
			p.as = next
		}
		return err
	})
}

// noteAborts follows a command that may abort the transactions that use a topic. It asks for their state, as
// DescribeTransactions does. The cluster may not abort any other transaction.
func (s *site) noteAborts(t *topic) {
	for _, p := range s.model.open() {
		if described, ok := s.node.State().Transaction(p.id); ok && described.Open == nil && p.uses(t) {
			s.model.fence(p)
		}
	}
}
