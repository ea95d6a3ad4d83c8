package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/aborted"
)

// Decoder turns batches into records, one at a time. The decoder of the Kafka library expands a complete response, and
// skips malformed records without an error. The zero value is ready to use.
type Decoder struct {
	batches batch.Decoder
	record  Record
	// codec is that of the current batch.
	codec batch.Codec
}

// Each visits the records of a batch that has passed CheckStored. A marker has none. A record is valid only during its
// visit.
func (d *Decoder) Each(topic string, index int32, b batch.Batch, visit func(*Record) error) error {
	return d.each(topic, index, b, nil, visit)
}

// each is Each with the function of batch.Decoder.EachWithin, unless that is nil.
func (d *Decoder) each(topic string, index int32, b batch.Batch, reserve func(int64) error,
	visit func(*Record) error) error {
	if b.IsControl() {
		return nil
	}
	r := &d.record
	r.Topic, r.Partition, d.codec = topic, index, b.Codec()
	r.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: b.IsTransactional()})
	convert := func(in batch.Record) error {
		r.Offset, r.Timestamp, r.Key, r.Value = int64(in.Offset), time.UnixMilli(in.Timestamp), in.Key, in.Value
		r.Headers = r.Headers[:0]
		for _, h := range in.Headers {
			r.Headers = append(r.Headers, Header(h))
		}
		return visit(r)
	}
	if reserve == nil {
		return d.batches.Each(b, convert)
	}
	return d.batches.EachWithin(b, reserve, convert)
}

// Malformed reports whether an error says that a batch can't be decoded.
func Malformed(err error) bool {
	return errors.Is(err, vtop.ErrCorruptBatch) || errors.Is(err, vtop.ErrUnsupportedBatch) ||
		errors.Is(err, vtop.ErrBatchTooLarge)
}

// visitBatches moves a cursor through the batches of a response.
func (s *scan) visitBatches(ctx context.Context, c *cursor, p *kmsg.FetchResponseTopicPartition) error {
	var reserve func(int64) error
	if s.budget != nil {
		reserve = func(bytes int64) error { return s.reserveDecoded(ctx, bytes) }
		defer s.releaseDecoded() // a server survives a panic of its sink
	}
	aborts, from := aborted.NewFilter(p.AbortedTransactions), c.next
	for b, err := range batch.All(p.RecordBatches) {
		switch {
		case c.next >= c.stop, errors.Is(err, batch.ErrTruncated) && c.next > from: // a response may end inside a batch
			return nil
		case err != nil:
			return fmt.Errorf("can't decode %s/%d at offset %d: %w", s.topic, c.index, c.next, err)
		}
		after := int64(b.LastOffset()) + 1
		if err = b.CheckStored(); err == nil && !(s.onlyCommitted && aborts.Covers(b)) {
			err = s.decoder.each(s.topic, c.index, b, reserve, func(r *Record) error { return s.visitRecord(c, r) })
			s.releaseDecoded()
		}
		if Malformed(err) {
			return fmt.Errorf("can't decode %s/%d at offset %d, in the batch of the offsets %d to %d: %w; to read the "+
				"records after it, run vtopctl topic consume %[1]s/%[2]d --from %[7]d", s.topic, c.index,
				min(c.next, after-1), b.BaseOffset(), b.LastOffset(), err, after)
		} else if err != nil && !errors.Is(err, errSpanEnds) {
			return err
		}
		c.next = max(c.next, min(after, c.stop))
	}
	return nil
}

// errSpanEnds stops the decoding of a batch at the end of a span.
var errSpanEnds = errors.New("end of the span")

func (s *scan) visitRecord(c *cursor, r *Record) error {
	if r.Offset < c.next {
		return nil
	}
	if s.timed(c) && r.Timestamp.UnixMilli() >= s.stopAt {
		c.stop = r.Offset
	}
	if r.Offset >= c.stop {
		return errSpanEnds
	}
	if err := s.visit(r); err != nil {
		return err
	}
	s.read++
	if c.next = r.Offset + 1; c.next >= c.stop {
		return errSpanEnds
	}
	return nil
}
