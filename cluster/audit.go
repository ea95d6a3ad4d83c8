package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// auditAttempt limits one attempt to append to the audit topic, so that a leader that hangs is given up.
const auditAttempt = 5 * time.Second

// auditConfig keeps events for 90 days. It has no size limit, because a flood of events must not erase older ones.
var auditConfig = map[string]string{topicconfig.RetentionMs: "7776000000"}

// AuditSink returns a sink that appends to range 0 of audit.Topic with acks=all. It creates the topic if necessary.
func (n *Node) AuditSink() audit.Sink { return (&auditProducer{node: n}).append }

// auditProducer is an idempotent producer, so a retry after a failover adds no duplicates.
type auditProducer struct {
	node     *Node
	producer *batch.Producer // nil until it has an id
}

func (p *auditProducer) append(ctx context.Context, records []audit.Record) error {
	ctx, cancel := context.WithTimeout(ctx, auditAttempt)
	defer cancel()
	if err := p.prepare(ctx); err != nil {
		return err
	}
	spec := batch.Spec{Producer: p.producer}
	for _, r := range records {
		spec.Records = append(spec.Records, batch.Record{Timestamp: r.Time.UnixMilli(), Value: r.Value})
	}
	switch err := p.node.sendAudit(ctx, batch.Build(spec)); {
	case errors.Is(err, vtop.ErrOutOfOrderSequence): // an operator has deleted the topic, or recovered it with losses
		p.producer = nil
		return err
	case err != nil:
		return err
	}
	p.producer.Sequence = batch.AddSequence(p.producer.Sequence, int32(len(records)))
	return nil
}

// prepare creates the topic and gets a producer id, unless they exist.
func (p *auditProducer) prepare(ctx context.Context) error {
	if err := p.node.Ready(); err != nil {
		return err
	}
	if _, ok := p.node.State().TopicByName(audit.Topic); !ok {
		_, err := p.node.CreateTopic(ctx, audit.Topic, 1, 0, auditConfig)
		if err != nil && !errors.Is(err, &fsm.Refusal{Code: fsm.CodeTopicExists}) {
			return fmt.Errorf("create topic %s: %w", audit.Topic, err)
		}
	}
	if p.producer == nil {
		id, err := p.node.ProducerID(ctx)
		if err != nil {
			return err
		}
		p.producer = &batch.Producer{ID: id}
	}
	return nil
}

func (n *Node) auditRange() (*fsm.Range, error) {
	state := n.State()
	if t, ok := state.TopicByName(audit.Topic); ok {
		if r, ok := state.Range(vtop.Range{Topic: t.ID}); ok {
			return r, nil
		}
	}
	return nil, fmt.Errorf("%w: %s/0", vtop.ErrUnknownRange, audit.Topic)
}

// sendAudit appends a batch through the range's leader.
func (n *Node) sendAudit(ctx context.Context, b batch.Batch) error {
	r, err := n.auditRange()
	switch {
	case err != nil:
		return err
	case r.Lease.Holder == "":
		return fmt.Errorf("%w: range %s has no leader", vtop.ErrNotReady, r.ID)
	case r.Lease.Holder == n.cfg.Name:
		return n.appendAudit(ctx, b)
	}
	_, err = transport.AppendAudit.Call(ctx, n.peers(), r.Lease.Holder, &peerpb.AppendAuditRequest{Batch: b})
	return err
}

func (n *Node) handleAppendAudit(ctx context.Context, _ transport.Caller,
	req *peerpb.AppendAuditRequest) (*peerpb.AppendAuditResponse, error) {
	b, rest, err := batch.Parse(req.GetBatch(), transport.MaxControl)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%w: %d bytes follow the batch, want none", transport.ErrInvalid, len(rest))
	}
	if err := b.Check(); err != nil {
		return nil, err
	}
	return &peerpb.AppendAuditResponse{}, n.appendAudit(ctx, b)
}

// appendAudit appends a valid batch on the leader, and waits until a majority has it on disk.
func (n *Node) appendAudit(ctx context.Context, b batch.Batch) error {
	r, err := n.auditRange()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	n.engine.Append(ctx, r.ID, vtop.AnyEpoch, b, -1, func(result vtop.AppendResult) { done <- result.Err })
	select {
	case err := <-done:
		if errors.Is(err, vtop.ErrOutOfOrderSequence) { // a leader that was replaced lacks the latest batches
			return cmp.Or(n.engine.Confirm(ctx, []vtop.Range{r.ID})[0], err)
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: append to %s: %w", vtop.ErrTimeout, r.ID, context.Cause(ctx))
	}
}
