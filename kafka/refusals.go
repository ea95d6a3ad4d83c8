package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/internal/base/resend"
)

// refusals remembers, for one connection, which batches of idempotent producers failed with a temporary error. Such a
// batch leaves a sequence gap for the batches pipelined after it. They get the same error code instead of
// OUT_OF_ORDER_SEQUENCE_NUMBER, which makes some clients reset their sequence and write duplicates. The zero value is
// ready to use. Only the writer uses it.
type refusals struct {
	seen map[resend.Producer]refused
}

type refused struct {
	first int32
	code  int16
	at    time.Time
	// hinted is set by hintedAgain.
	hinted bool
}

const (
	// maxRefusals limits the table. A full table is cleared, and clients then see the sequence error.
	maxRefusals = 1024
	// refusalAge is how long a failed batch can explain a gap. Clients resend their in-flight batches within seconds.
	refusalAge = 30 * time.Second
)

// code returns the error code to send for a batch that failed with the given code.
func (r *refusals) code(key resend.Producer, first int32, code int16, now time.Time) int16 {
	if key == (resend.Producer{}) {
		return code
	}
	before, ok := r.seen[key]
	afterGap := ok && resend.After(first, before.first) && now.Sub(before.at) < refusalAge
	if afterGap && code == kerr.OutOfOrderSequenceNumber.Code {
		return before.code
	}
	if afterGap || !retriable(code) {
		return code // only the first batch with a temporary error leaves a gap
	}
	if r.seen == nil || len(r.seen) >= maxRefusals {
		r.seen = map[resend.Producer]refused{}
	}
	r.seen[key] = refused{first, code, now, before.hinted && before.first == first}
	return code
}

// hintedAgain notes that the batch for which code was last called gets a leader hint. It reports whether that batch has
// had one before.
func (r *refusals) hintedAgain(key resend.Producer, first int32) bool {
	entry, ok := r.seen[key]
	if !ok || entry.first != first {
		return false
	}
	again := entry.hinted
	entry.hinted = true
	r.seen[key] = entry
	return again
}

// clear removes a producer's entry after one of its batches was accepted, and reports whether it had one.
func (r *refusals) clear(key resend.Producer) bool {
	_, had := r.seen[key]
	delete(r.seen, key)
	return had
}
