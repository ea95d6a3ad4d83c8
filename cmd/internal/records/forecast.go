package records

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/topicconfig"
)

// forecast finds the records that a topic is likely to refuse. The node still decides, because its clock may differ
// from this one, and the login may not be allowed to read the topic's settings.
type forecast struct {
	rules topicconfig.Produce
	// largest is the size above which a batch is certain to be refused.
	largest int
}

// newForecast assumes strict settings if it can't read the real ones. A login that may not read them does not ask, so
// that no refusal is recorded.
func (s *session) newForecast(ctx context.Context, l layout) forecast {
	if l.allowed < 0 || l.allowed&(1<<kmsg.ACLOperationDescribeConfigs) != 0 {
		if found, err := s.settings(ctx, s); err == nil {
			rules := topicconfig.ParseProduce(found.all)
			return forecast{rules, rules.MaxBatch}
		}
	}
	rules := topicconfig.ParseProduce(nil)
	rules.Keyed, rules.BeforeMs, rules.AfterMs = true, time.Second.Milliseconds(), time.Second.Milliseconds()
	return forecast{rules, topicconfig.MaxBatchBytes}
}

// safeSize returns how many bytes of records fit into a batch, even if compression makes them larger.
func (f *forecast) safeSize() int {
	const framing = 64
	return f.rules.MaxBatch - f.rules.MaxBatch/100 - batch.HeaderSize - framing
}

// doubts reports whether the topic may refuse an item. now is in milliseconds.
func (f *forecast) doubts(it *item, now int64) bool {
	return f.rules.Keyed && it.Key == nil || f.tooOld(it, now) || f.tooNew(it, now) || it.encodedSize() > f.safeSize() ||
		it.codec != batch.CodecNone && it.encodedSize() > f.rules.MaxRecord
}

func (f *forecast) tooOld(it *item, now int64) bool {
	return !f.rules.AppendTime && it.Timestamp != -1 && it.Timestamp < now-f.rules.BeforeMs
}

func (f *forecast) tooNew(it *item, now int64) bool {
	return !f.rules.AppendTime && it.Timestamp > now && it.Timestamp-now > f.rules.AfterMs
}

// accepted corrects the rules after the topic has stored a doubtful item. It doubles a limit for times, so that few
// records of a long series are sent alone.
func (f *forecast) accepted(it *item, now int64) {
	double := func(n int64) int64 { return int64(min(2*uint64(n), math.MaxInt64)) }
	f.rules.Keyed = f.rules.Keyed && it.Key != nil
	if f.tooOld(it, now) {
		f.rules.BeforeMs = double(now - it.Timestamp)
	}
	if f.tooNew(it, now) {
		f.rules.AfterMs = double(it.Timestamp - now)
	}
}
