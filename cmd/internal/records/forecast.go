package records

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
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
	// known says that the rules are those of the topic, and not assumed.
	known bool
}

// newForecast assumes strict settings if it can't read the real ones. A login that may not read them does not ask, so
// that no refusal is recorded.
func (s *session) newForecast(ctx context.Context, l layout) forecast {
	if !l.refuses(kmsg.ACLOperationDescribeConfigs) {
		if found, err := s.settings(ctx, s); err == nil {
			rules := topicconfig.ParseProduce(found.all)
			return forecast{rules, rules.MaxBatch, true}
		}
	}
	rules := topicconfig.ParseProduce(nil)
	rules.Keyed, rules.BeforeMs, rules.AfterMs = true, time.Second.Milliseconds(), time.Second.Milliseconds()
	return forecast{rules, topicconfig.MaxBatchBytes, false}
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

// Check is a dry run of Produce for one record. It checks the topic, the range, the ACLs and the size, and the key if
// the login may read the topic's settings.
func Check(ctx context.Context, cluster Cluster, r *Record) error {
	s, l, err := cluster.open(ctx, r.Topic, nil, Observer{})
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.checkRange(l, r.Partition); err != nil {
		return err
	}
	if l.refuses(kmsg.ACLOperationWrite) {
		return explain(kerr.TopicAuthorizationFailed, fmt.Sprintf("write to topic %q", r.Topic))
	}
	f, it := s.newForecast(ctx, l), itemOf(r)
	spec := batch.Spec{Records: []batch.Record{it.Record}}
	switch {
	case f.known && f.rules.Keyed && r.Key == nil:
		return fmt.Errorf("%w: topic %s is compacted, so each record needs a key", ErrInput, r.Topic)
	case len(batch.Build(spec)) > f.largest && (!isExport(r) || len(squeeze(spec, f.largest)) > f.largest):
		return fmt.Errorf("%w: a record of %d bytes does not fit into a batch of %d; raise the topic's max.message.bytes",
			ErrInput, it.size, f.largest)
	}
	return nil
}
