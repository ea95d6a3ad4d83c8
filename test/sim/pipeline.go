package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/internal/base/resend"
	"github.com/vtop-log/vtop/test/simnet"
)

// pipeline runs one short-lived idempotent producer after another, each with several batches in flight. Like
// librdkafka, it takes the acknowledgement of a batch for one of all earlier batches, and never sends those again.
type pipeline struct {
	producer
	// implied has the batches that were reported as delivered without their own acknowledgement.
	implied []inFlight
}

type inFlight struct {
	batch  batch.Batch
	values []string
	// delay is the time between the previous request and this one.
	delay time.Duration
}

func (p *pipeline) run(ctx context.Context) {
	for ctx.Err() == nil {
		p.deliver(ctx)
	}
}

// deliver starts a producer, and reports whether all its batches were delivered before ctx ended. One in three begins
// above sequence 0, as a producer that the range has forgotten.
func (p *pipeline) deliver(ctx context.Context) bool {
	p.id++
	var queue []inFlight
	first := []int32{0, 0, 40}[p.rng.IntN(3)]
	for i := range int32(4) {
		b, values := p.build(first+i, 1)
		queue = append(queue, inFlight{b, values, time.Duration(p.rng.IntN(250)) * time.Millisecond})
	}
	for len(queue) > 0 && simnet.Sleep(ctx, 20*time.Millisecond) == nil {
		p.refresh(ctx, p.r)
		queue = p.send(ctx, queue)
	}
	return len(queue) == 0
}

// send sends batches over one connection, and returns those that must be sent again.
func (p *pipeline) send(ctx context.Context, queue []inFlight) []inFlight {
	leader := p.known[p.r].Holder
	if leader == "" {
		return queue
	}
	results, _ := ask(ctx, p.client, leader, func(ctx context.Context, q *process) ([]vtop.AppendResult, error) {
		return q.serveConnection(ctx, p.r, queue)
	})
	delivered := 0
	for i, res := range results {
		if res.Err == nil {
			p.acknowledged(res.Base, queue[i].values, -1)
			p.implied, delivered = append(p.implied, queue[delivered:i]...), i+1
		}
	}
	return queue[delivered:]
}

// last checks the implied deliveries in a healthy cluster. The leader answers a stored batch with its offset.
func (p *pipeline) last(ctx context.Context) {
	if !p.deliver(ctx) {
		p.world.oracle.fail("D4: producer %d of %s cannot begin in the recovered cluster", p.id, p.name)
	}
	for _, f := range p.implied {
		if base, ok := p.insist(ctx, f.batch); ok {
			p.acknowledged(base, f.values, -1)
		} else {
			p.world.oracle.fail("I14: %s has reported %.24q as delivered, but range %d lacks it", p.name, f.values[0], p.r.Index)
		}
	}
}

// serveConnection admits batches in order without waiting for their acknowledgements, as package kafka does.
func (p *process) serveConnection(ctx context.Context, r vtop.Range, queue []inFlight) ([]vtop.AppendResult, error) {
	var answers []chan vtop.AppendResult
	for _, f := range queue {
		if err := simnet.Sleep(ctx, f.delay); err != nil {
			return nil, err
		}
		answers = append(answers, p.writeInOrder(r, slices.Clone(f.batch)))
	}
	results := make([]vtop.AppendResult, len(answers))
	for i, answer := range answers {
		select {
		case results[i] = <-answer:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return results, nil
}

func (p *process) writeInOrder(r vtop.Range, b batch.Batch) chan vtop.AppendResult {
	a := resend.Attempt{Producer: resend.Producer{Range: r, ID: b.ProducerID()}, Sequence: b.BaseSequence(),
		Arrived: time.Now()}
	answer := make(chan vtop.AppendResult, 1)
	w := replica.Write{Range: r, Batch: b, Acks: -1, Oldest: p.resends.Position(a) == resend.Oldest}
	p.engine().Write(w, func(res vtop.AppendResult) {
		if res.Err == nil {
			p.resends.Delivered(a.Producer)
		} else if !errors.Is(res.Err, vtop.ErrOutOfOrderSequence) {
			p.resends.Failed(a, false)
		}
		answer <- res
	})
	return answer
}
