package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// Sink receives the records that Consume finds. A record is valid only during Write.
type Sink interface {
	Write(*Record) error
	// Flush is called after each response. Offsets are committed only for records that were flushed.
	Flush() error
}

// ErrPartlyRead is among the errors of a Sink whose reader has left after it had taken a part of the unflushed records.
var ErrPartlyRead = errors.New("the reader has left in the middle of the output")

// Keeper is a Sink that needs only a little of each record. Query.First and Query.Last then keep that until it is the
// record's turn, instead of a copy.
type Keeper interface {
	// Keep returns a function that does what Write would do. It must not refer to the record.
	Keep(*Record) (write func() error)
}

// Progress counts the work of Consume.
type Progress struct {
	// Passed offsets are done, and Remaining ones exist but are not read yet. Not every offset holds a record.
	Passed, Remaining int64
	// Read records were compared with the filter, and Matched ones were written to the sink. During the search for
	// Query.First or Query.Last, Matched counts the matches that will be written.
	Read, Matched int64
	// Unchecked records are among those that were read, and did not match for the reason of an Unchecked.
	Unchecked int64
	// Committed records are among the Matched ones, and a consumer group has moved past them.
	Committed int64
	// Comparing says that Copy reads records only to compare them.
	Comparing bool
	// Held says that an open transaction has lowered the end of the read in some range.
	Held bool
}

// Observer receives news from Consume, Produce or Copy. Each function may be nil, and must be safe for concurrent use.
type Observer struct {
	// Note reports what a user should know, such as offsets that were deleted before they could be read.
	Note func(string)
	// Progress is called a few times a second or more often.
	Progress func(Progress)
	// Candidate receives the matches that a search for Query.First or Query.Last meets, before it knows which it
	// writes. They come in no order, and are valid only during the call.
	Candidate func(*Record)
	// Page receives Query.Page for the next page, if Query.First or Query.Last may have left records out.
	Page func(offsets []int64)
}

func (o Observer) note(text string) {
	if o.Note != nil {
		o.Note(text)
	}
}

// errEnough ends a scan that has reached Query.Limit.
var errEnough = errors.New("enough records")

// consumer is one call of Consume.
type consumer struct {
	*scan
	query Query
	sink  Sink
	// Of the matched records, a group has committed some.
	matched, commits int64
	// known is the number of ranges for which a span was added.
	known int
	// unshown counts the records that match only with Query.Shown.
	unshown   int64
	unchecked int64
	held      bool
}

// Consume writes the records that a query selects to a sink. The records of one range are in order. It returns the
// context's error if that ends first.
func Consume(ctx context.Context, cluster Cluster, q Query, sink Sink, observer Observer) (Progress, error) {
	s, l, err := cluster.open(ctx, q.Topic, nil, observer)
	if err != nil {
		return Progress{}, err
	}
	defer s.Close()
	if err := s.checkRange(l, q.Range); err != nil {
		return Progress{}, err
	}
	commits := q.Group != "" && !q.Peek
	q.Shown = q.Shown || q.Follow || commits
	c := s.newConsumer(l, q, sink)
	if q.Group != "" && q.Ack == 0 {
		if err := c.checkNoQueue(ctx, cluster); err != nil {
			return Progress{}, err
		} else if err := c.preferOffsets(ctx); err != nil {
			return Progress{}, err
		}
	}
	if q.Ack != 0 {
		err = c.readQueue(ctx, cluster)
	} else if commits {
		err = c.readInGroup(ctx, cluster)
	} else if err = c.readAlone(ctx); err == nil && c.matched == 0 && c.unshown > 0 {
		c.query.Shown, q.Shown = true, true
		c = s.newConsumer(c.layout, c.query, sink)
		err = c.readAlone(ctx)
	}
	if !q.Shown && c.unshown > 0 {
		c.note(fmt.Sprintf("other records have %s, which vtop shows as the same text; --key-hex and its like select them",
			strings.Join(q.Filter.shown.names, " or ")))
	}
	if errors.Is(err, errEnough) || Malformed(err) && c.enough() {
		err = nil
	}
	if flushErr := sink.Flush(); err == nil {
		err = flushErr
	}
	return c.progress(), err
}

func (s *session) newConsumer(l layout, q Query, sink Sink) *consumer {
	c := &consumer{query: q, sink: sink}
	c.scan = s.newScan(l, c.write, s.observer.note)
	c.onlyCommitted = q.Committed
	return c
}

func (c *consumer) readAlone(ctx context.Context) error {
	ranges := c.newRanges()
	if c.query.Range != AnyRange {
		ranges = []int32{c.query.Range}
	}
	spans, err := c.firstSpans(ctx, ranges)
	if err == nil {
		err = c.checkOffset(&c.query, spans)
	}
	if err == nil && c.query.First > 0 {
		return c.writeFirst(ctx, spans)
	}
	if err == nil && c.query.Last > 0 {
		err = c.writeLast(ctx, spans)
	}
	if err != nil {
		return err
	}
	c.start(spans)
	return c.run(ctx, func() (bool, error) { return false, cmp.Or(c.addNewRanges(ctx), c.step()) })
}

// addNewRanges follows the ranges that were added to the topic, from their first records. A read that ends at a time
// looks for them once more at its end. One that ends at an offset could not end if it had them.
func (c *consumer) addNewRanges(ctx context.Context) (err error) {
	if !c.follow || c.query.Range != AnyRange || c.query.Until != (Position{}) && c.stopAt == 0 {
		return nil
	}
	if _, done := c.remaining(); done {
		err = c.refresh(ctx, 0)
	}
	for _, index := range c.newRanges() {
		c.add(span{index: index, stop: endless})
	}
	return err
}

// newRanges returns the ranges of the topic that it has not returned before.
func (c *consumer) newRanges() (out []int32) {
	for ; c.known < len(c.layout.leaders); c.known++ {
		out = append(out, int32(c.known))
	}
	return out
}

// firstSpans returns the spans of the query, which start at the group's offsets if it has any.
func (c *consumer) firstSpans(ctx context.Context, ranges []int32) ([]span, error) {
	spans, err := c.spans(ctx, ranges, &c.query)
	for _, sp := range spans {
		if sp.held {
			c.held = true
			c.note(fmt.Sprintf("%s/%d: an open transaction holds back the offsets from %d on; see vtopctl txn list",
				c.topic, sp.index, sp.stable))
		}
	}
	if err != nil || c.query.Group == "" {
		return spans, err
	}
	committed, err := c.committed(ctx, c.query.Group, ranges)
	if err == nil && len(committed) == 0 && c.query.Peek {
		c.note(fmt.Sprintf("group %q has no offsets for these ranges; see vtopctl group list", c.query.Group))
	}
	for i := range spans {
		if offset, ok := committed[spans[i].index]; ok {
			spans[i].next, spans[i].resumed = offset, true
		}
	}
	return spans, err
}

func (c *consumer) start(spans []span) {
	if c.follow = c.query.Follow; c.follow && c.query.Until.kind == byTime {
		c.stopAt = c.query.Until.n
	}
	c.add(spans...)
}

// selects applies the filter. It names the first record that can't be checked.
func (c *consumer) selects(r *Record) (bool, error) {
	ok, err := c.matches(r)
	why, unchecked := errors.AsType[Unchecked](err)
	if !unchecked {
		return ok, err
	}
	if c.unchecked == 0 {
		text := fmt.Sprintf("the search can't check %s/%d at offset %d: %s", c.topic, r.Partition, r.Offset, why)
		if c.query.Group != "" && !c.query.Peek {
			return false, fmt.Errorf("%s; the group stays before that record, and --no-commit searches on", text)
		}
		c.note(text)
	}
	c.unchecked++
	return false, nil
}

// matches says once if a text stands for other bytes.
func (c *consumer) matches(r *Record) (bool, error) {
	f := &c.query.Filter
	if ok, err := f.Matches(r); ok || err != nil || len(f.shown.names) == 0 {
		return ok, err
	} else if ok, err := f.matches(r, &f.shown); !ok {
		return false, err
	}
	if c.unshown++; c.unshown == 1 && c.query.Shown {
		c.note("the search reads its text as the bytes " + strings.Join(f.shown.names, " and "))
	}
	return c.query.Shown, nil
}

func (c *consumer) write(r *Record) error {
	if c.enough() {
		return errEnough
	}
	if ok, err := c.selects(r); !ok {
		return err
	}
	if err := c.sink.Write(r); err != nil {
		return err
	}
	c.matched++
	c.cursors[r.Partition].matched++
	return nil
}

func (c *consumer) enough() bool { return c.query.Limit > 0 && c.matched >= c.query.Limit }

// step flushes the sink and reports the progress.
func (c *consumer) step() error {
	if err := c.sink.Flush(); err != nil {
		return err
	}
	return c.report()
}

// report returns errEnough if the read is complete.
func (c *consumer) report() error {
	if c.observer.Progress != nil {
		c.observer.Progress(c.progress())
	}
	if c.enough() {
		return errEnough
	}
	return nil
}

func (c *consumer) progress() Progress {
	remaining, _ := c.remaining()
	return Progress{Passed: c.passed, Remaining: remaining, Read: c.read, Matched: c.matched, Committed: c.commits,
		Unchecked: c.unchecked, Held: c.held}
}
