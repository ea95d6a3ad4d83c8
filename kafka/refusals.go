package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
)

// producerKey is one idempotent producer on one range.
type producerKey struct {
	r     vtop.Range
	id    int64
	epoch int16
}

// refusals remembers, for one connection, which batches of idempotent producers failed with a temporary error. Such a
// batch leaves a sequence gap for the batches pipelined after it. They get the same error code instead of
// OUT_OF_ORDER_SEQUENCE_NUMBER, which makes some clients reset their sequence and write duplicates. The zero value is
// ready to use. Only the writer uses it.
type refusals struct {
	seen map[producerKey]refused
}

type refused struct {
	first int32
	code  int16
	at    time.Time
}

const (
	// maxRefusals limits the table. A full table is cleared, and clients then see the sequence error.
	maxRefusals = 1024
	// refusalAge is how long a failed batch can explain a gap. Clients resend their in-flight batches within seconds.
	refusalAge = 30 * time.Second
)

// code returns the error code to send for a batch that failed with the given code.
func (r *refusals) code(key producerKey, first int32, code int16, now time.Time) int16 {
	if key == (producerKey{}) {
		return code
	}
	before, ok := r.seen[key]
	afterGap := ok && sequenceAfter(first, before.first) && now.Sub(before.at) < refusalAge
	if afterGap && code == kerr.OutOfOrderSequenceNumber.Code {
		return before.code
	}
	if afterGap || !kerr.IsRetriable(kerr.ErrorForCode(code)) {
		return code // only the first batch with a temporary error leaves a gap
	}
	if r.seen == nil || len(r.seen) >= maxRefusals {
		r.seen = map[producerKey]refused{}
	}
	r.seen[key] = refused{first, code, now}
	return code
}

// sequenceAfter reports whether sequence number a comes after b. Sequence numbers wrap to 0 after 2^31-1.
func sequenceAfter(a, b int32) bool {
	d := (a - b) & (1<<31 - 1)
	return d != 0 && d < 1<<30
}

// clear removes a producer's entry after one of its batches was accepted.
func (r *refusals) clear(key producerKey) {
	if len(r.seen) > 0 {
		delete(r.seen, key)
	}
}
