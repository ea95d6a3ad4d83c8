package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/internal/base/resend"
)

// How Produce keeps the order of a producer that the log does not know (I14). Package resend has the rule.

// identify reads the producer from a batch that is not validated yet, because a client also repeats a batch that is
// refused before that, or for its checksum.
func (a *admission) identify(part *producePart, b batch.Batch) {
	if len(b) >= batch.HeaderSize && b.Magic() == batch.Magic && b.ProducerID() >= 0 {
		part.attempt = resend.Attempt{Sequence: b.BaseSequence(), Arrived: a.at,
			Producer: resend.Producer{Range: part.r, ID: b.ProducerID(), Epoch: b.ProducerEpoch()}}
	}
}

// write passes a batch to the node once.
func (a *admission) write(part *producePart, b batch.Batch) {
	w := replica.Write{Range: part.r, Batch: b, Acks: a.acks, Oldest: part.oldest}
	if b.IsTransactional() {
		w.TransactionalID, w.ImplicitOnly = a.txn.id, a.txn.implicitOnly
	}
	a.conn.server.node.Write(w, part.done)
}

// mayBegin reports whether a part was refused only because its producer is unknown, and has turned out to be the
// producer's oldest batch. After a final error of an earlier batch, it changes the result to a gap, as in Kafka.
func (a *admission) mayBegin(part *producePart) bool {
	if part.oldest || !errors.Is(part.result.Err, vtop.ErrUnknownProducer) {
		return false
	}
	s := a.conn.server
	position := s.resends.Position(a.attemptOf(part))
	if position == resend.Unproven && s.acknowledged.Precedes(part.stream(), part.attempt.Sequence) {
		position = resend.Oldest
	}
	if position == resend.AfterFinal {
		part.result.Err = fmt.Errorf("producer %d sends sequence %d, but an earlier batch was refused: %w",
			part.attempt.Producer.ID, part.attempt.Sequence, vtop.ErrOutOfOrderSequence)
	}
	part.oldest = position == resend.Oldest || a.acks == 0 // without a response, no batch is sent again
	return part.oldest
}

// noteRefusals records the refused batches of a request. Outside of a transaction, a final error holds nothing back:
// the application learns of it, and some clients continue with the next sequence number.
func (a *admission) noteRefusals(p *produceCall) {
	s := a.conn.server
	for _, part := range p.parts[:p.used] {
		if !part.idempotent() || !part.refused() {
			continue
		}
		if final := !retriable(s.code(classProduce, part.result.Err)); !final || a.txn != nil {
			s.resends.Failed(a.attemptOf(part), final)
		}
	}
}

// lastKafkajsVersion is the highest version of Produce that kafkajs sends.
const lastKafkajsVersion = 7

// noteAcknowledged lets the producer's next batch begin without a refusal, if the range forgets the producer. kafkajs
// needs that: after an error it distributes the messages of a call again, and can lose some. Clients with later
// versions lose nothing by a retry, so their writes don't pay for the table.
func (s *Server) noteAcknowledged(part *producePart, version int16) {
	if version <= lastKafkajsVersion && part.idempotent() {
		s.acknowledged.Note(part.stream(), part.attempt.Sequence, part.records)
	}
}

func (part *producePart) stream() resend.Stream {
	producer := part.attempt.Producer
	return resend.Stream{Topic: part.topic.name, Index: part.index, ID: producer.ID, Epoch: producer.Epoch}
}

// attemptOf completes the attempt of a refused part from the newest state, because the admission may have caught up.
func (a *admission) attemptOf(part *producePart) resend.Attempt {
	attempt := part.attempt
	if a.txn == nil {
		return attempt
	}
	if t, ok := a.conn.server.node.State().Transaction(a.txn.id); ok {
		if attempt.Ended = t.Number; t.Open != nil {
			attempt.Ended--
		}
	}
	return attempt
}

func (part *producePart) idempotent() bool { return part.attempt.Producer != resend.Producer{} }

func retriable(code int16) bool { return kerr.IsRetriable(kerr.ErrorForCode(code)) }
