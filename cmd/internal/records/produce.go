package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

// Target says where and how Produce writes.
type Target struct {
	Topic string
	// Range, unless it is AnyRange, gets all records.
	Range int32
	// Partitioner chooses the ranges of keys. If it is empty, Java's does, and a record that would leave the value of its
	// key in another range of a compacted topic ends the write with a *Misplaced.
	Partitioner partitioner.Name
	// Create creates the topic if it does not exist.
	Create      bool
	Compression batch.Codec
	Transaction Transaction
}

// Produced is the result of Produce.
type Produced struct {
	Topic string `json:"topic"`
	// Records and Bytes were acknowledged. Unconfirmed records were sent without an answer, and may be written or not.
	Records     int64 `json:"records"`
	Bytes       int64 `json:"bytes"`
	Unconfirmed int64 `json:"unconfirmed"`
	// Replaced records of an export were left out of a compacted topic, because a newer one of their key came first.
	Replaced int64 `json:"replaced,omitempty"`
	// Ranges lists the ranges that got records.
	Ranges []Written `json:"ranges"`
	// Transaction is the outcome of Target.Transaction, or empty without one.
	Transaction Outcome `json:"transaction,omitempty"`
	// Lines is set after a failure outside of a transaction.
	Lines *LineReport `json:"lines,omitempty"`
}

// LineReport says what has become of the selected lines of an input. Remaining includes the Unconfirmed ones. It
// is empty if the rest can't be written.
type LineReport struct {
	Stored      Lines `json:"stored"`
	Unconfirmed Lines `json:"unconfirmed"`
	Remaining   Lines `json:"remaining"`
}

// Written describes the acknowledged records of one range. Records of other producers may be between them.
type Written struct {
	Range   int32 `json:"range"`
	Records int64 `json:"records"`
	First   int64 `json:"first_offset"`
	Last    int64 `json:"last_offset"`
}

// Produce writes the records of a source, each once and with acks=all. It stops at the first error; the result says
// what was written until then. The source is read in another goroutine, which outlives Produce if a call of Next is
// blocked when ctx ends.
func Produce(ctx context.Context, cluster Cluster, target Target, source *Source, observer Observer) (Produced, error) {
	var create *blueprint
	if target.Create {
		create = &blueprint{ranges: -1, replicas: -1}
	}
	s, l, err := cluster.open(ctx, target.Topic, create, observer)
	if err != nil {
		return Produced{}, err
	}
	defer s.Close()
	if err := s.checkRange(l, target.Range); err != nil {
		return Produced{}, err
	}
	w := s.newWriter(ctx, l, func(it *item) string { return source.place(it.lines.Last) })
	w.partitioner = target.Partitioner
	source.topic = topicRules{largestBatch: w.largest, compressed: target.Compression != batch.CodecNone,
		compacted: w.known && w.rules.Keyed, keepsAll: w.known && !w.rules.Keyed}
	if err := w.inspectKeys(ctx, target, source); err != nil {
		return Produced{}, err
	}
	if err := w.begin(ctx, target.Transaction); err != nil {
		return Produced{}, err
	}
	var report LineReport
	w.settled = func(round []item) { w.result.Unconfirmed += report.add(round) }
	q, caveat := newQueue(), w.caveatForExports()
	go func() { q.close(target.feed(q, source, caveat)) }()
	err = w.drain(ctx, q)
	if w.warnings > 1 {
		observer.note(fmt.Sprintf("in all, %d records have such a key", w.warnings))
	}
	result := w.summary()
	result.Replaced = source.replaced.Load()
	if result.Transaction, err = w.end(ctx, err); err != nil && result.Transaction == "" {
		if result.Lines = &report; !errors.Is(err, errOrder) {
			report.Remaining = source.Lines.Without(report.Stored)
		}
	}
	return result, err
}

// Resend appends a record that was read from a topic to its range again.
func Resend(ctx context.Context, cluster Cluster, r *Record) (Produced, error) {
	s, l, err := cluster.open(ctx, r.Topic, nil, Observer{})
	if err != nil {
		return Produced{}, err
	}
	defer s.Close()
	w := s.newWriter(ctx, l, func(it *item) string { return fmt.Sprintf("offset %d", it.Offset) })
	round := []item{itemOf(r)}
	round[0].squeeze = true
	err = w.write(ctx, round)
	w.result.Unconfirmed = new(LineReport).add(round)
	return w.summary(), err
}

// add takes the fates of a round, and returns the number of its unconfirmed records.
func (r *LineReport) add(round []item) (doubtful int64) {
	for i := range round {
		switch round[i].fate {
		case stored:
			r.Stored.add(round[i].lines)
		case unconfirmed:
			r.Unconfirmed.add(round[i].lines)
			doubtful++
		}
	}
	return doubtful
}

// caveatForExports says how the topic falls short of a copy of the one that records were exported from, or returns "".
func (w *writer) caveatForExports() string {
	switch {
	case w.created:
		return "the new topic has the cluster's default ranges and settings; vtopctl topic copy keeps those of the source"
	case w.rules.AppendTime:
		return "the topic replaces the timestamps (LogAppendTime); vtopctl topic copy keeps them"
	}
	return ""
}

// feed passes the records of a source to a queue. It returns io.EOF after the last one.
func (t Target) feed(q *queue, source *Source, caveat string) error {
	for {
		r, err := source.Next()
		if err == io.EOF {
			return err
		} else if err != nil {
			return fmt.Errorf("%s: %w", source.Where(), err)
		}
		if r.Timestamp == (time.Time{}) { // IsZero would also match a record whose producer has set the year 1
			r.Timestamp = time.Now()
		}
		if t.Range != AnyRange {
			r.Partition = t.Range
		}
		if isExport(r) && caveat != "" {
			source.Note(caveat)
			caveat = ""
		}
		it := itemOf(r)
		it.lines, it.codec, it.squeeze = source.span, t.Compression, isExport(r) || t.Compression != batch.CodecNone
		if err := q.add(it); err != nil {
			return err
		}
	}
}

// sameRangeAs is the range of a record without a key that was read from a range of another topic. All records from that
// range go to one range, so they keep their order.
func sameRangeAs(index int32) int32 { return AnyRange - 1 - index }
