package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/rangename"
	"github.com/vtop-log/vtop/internal/service/forward"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// auditAttempt limits one attempt to append to the audit topic, so that a leader that hangs is given up.
const auditAttempt = 5 * time.Second

// auditConfig keeps events for 90 days. It has no size limit, because a flood of events must not erase older ones.
var auditConfig = map[string]string{topicconfig.RetentionMs: "7776000000"}

// AuditSink returns a sink that appends to range 0 of audit.Topic with acks=all. It creates the topic if necessary.
func (n *Node) AuditSink() audit.Sink {
	return (&auditProducer{node: n, topic: auditTopic{n.appender, n.port.nodes()}}).append
}

// auditProducer is an idempotent producer, so a retry after a failover adds no duplicates.
type auditProducer struct {
	node     *Node
	topic    auditTopic
	producer *batch.Producer // nil until it has an id
}

func (p *auditProducer) append(ctx context.Context, records []audit.Record) error {
	ctx, cancel := context.WithTimeout(ctx, auditAttempt)
	defer cancel()
	if err := p.prepare(ctx); err != nil {
		return err
	}
	r, err := p.topic.find()
	if err != nil {
		return err
	}
	spec, names := batch.Spec{Producer: p.producer}, rangename.Lookup(p.node.State().RangeName)
	for _, rec := range records {
		spec.Records = append(spec.Records, batch.Record{Timestamp: rec.Time.UnixMilli(), Value: names.InProse(rec.Value)})
	}
	switch err := p.topic.ThroughLeader(ctx, r, batch.Build(spec), p.topic.forward); {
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

// auditTopic has the peer call that appends to the audit topic.
type auditTopic struct {
	forward.Appender
	peers transport.Nodes
}

func (a auditTopic) find() (vtop.Range, error) {
	t, ok := a.State().TopicByName(audit.Topic)
	if !ok {
		return vtop.Range{}, fmt.Errorf("%w: %s/0", vtop.ErrUnknownRange, audit.Topic)
	}
	return vtop.Range{Topic: t.ID}, nil
}

// forward is the forward.Func of the audit topic. The call names no range, because the leader finds it by name.
func (a auditTopic) forward(ctx context.Context, leader vtop.NodeName, _ vtop.Range, b batch.Batch) error {
	_, err := transport.AppendAudit.Call(ctx, a.peers, leader, &peerpb.AppendAuditRequest{Batch: b})
	return err
}

func (a auditTopic) handle(ctx context.Context, _ transport.Caller,
	req *peerpb.AppendAuditRequest) (*peerpb.AppendAuditResponse, error) {
	b, err := forward.Parse(req.GetBatch())
	if err != nil {
		return nil, err
	}
	r, err := a.find()
	if err != nil {
		return nil, err
	}
	return &peerpb.AppendAuditResponse{}, a.AsLeader(ctx, r, b)
}
