package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
)

// gaps keeps the batches of an idempotent producer in order, also where the log does not know the producer yet: in a
// new or an undeleted topic. Such a log accepts any sequence number. If it took the batch after one that was refused,
// librdkafka would count the refused one as delivered too, and never send it again.
//
// So a batch that directly follows a temporary refusal gets the same error. The client then goes back, and its first
// repeated batch ends the gap. Only the reader of a connection uses it. It has at most maxRefusals entries (I13).
type gaps map[gapKey]gap

// gapKey names the topic as the client does, because the topic may not exist.
type gapKey struct {
	topic topicRef
	index int32
	id    int64
	epoch int16
}

// gap has the sequence number after the last refused batch, and the reason.
type gap struct {
	next int32
	err  error
}

// keyOfGap returns false unless the records have the header of an idempotent batch outside of a transaction.
func keyOfGap(part *producePart, b batch.Batch) (gapKey, bool) {
	if len(b) < batch.HeaderSize || b.Magic() != batch.Magic || b.ProducerID() < 0 || b.IsTransactional() {
		return gapKey{}, false
	}
	return gapKey{part.topic, part.index, b.ProducerID(), b.ProducerEpoch()}, true
}

// before returns the error of the producer's previous batch, if that was refused and b follows it.
func (g gaps) before(part *producePart, b batch.Batch) error {
	key, ok := keyOfGap(part, b)
	if !ok || len(g) == 0 {
		return nil
	}
	last, ok := g[key]
	if delete(g, key); !ok || last.next != b.BaseSequence() {
		return nil
	}
	return last.err
}

// noteGap remembers a batch that was not admitted, if the client will send it again.
func (c *conn) noteGap(part *producePart, b batch.Batch, err error) {
	key, ok := keyOfGap(part, b)
	if !ok || !kerr.IsRetriable(kerr.ErrorForCode(c.server.code(classProduce, err))) {
		return
	}
	if c.gaps == nil || len(c.gaps) >= maxRefusals {
		c.gaps = gaps{}
	}
	c.gaps[key] = gap{batch.AddSequence(b.LastSequence(), 1), err}
}
