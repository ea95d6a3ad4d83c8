package records

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/input"
)

// Query says which records Consume reads.
type Query struct {
	Topic string
	// Range is the number of one range, or AnyRange.
	Range int32
	// From is the first position to read. It is ignored if Group has an offset in any range of the topic.
	From Position
	// Last, if positive, replaces From: the read starts with the newest Last matching records of the topic.
	Last int
	// First, if positive, selects only that many matching records from From on: the earliest of all ranges, in the order
	// of their times. It can't be combined with Follow or Group.
	First int
	// Until is the first position not to read. The zero value sets no limit.
	Until Position
	// Follow waits for new records. Otherwise the read ends where each range ended when it began.
	Follow bool
	// Limit, if positive, ends the read after that many matching records.
	Limit  int64
	Filter Filter
	// Shown makes a typed text of the filter also match the bytes that vtop shows in that way. Without it, a read that
	// finds only such records is repeated with it. A read that follows or commits can't be, and always has it.
	Shown bool
	// Page, unless it is nil, is what Observer.Page has received for the same query. It selects the records before
	// those of Last, or after those of First.
	Page []int64
	// Group joins a consumer group, starts at its offsets and commits new ones. With Peek, the read only starts at them.
	Group string
	Peek  bool
	// Piped says that the sink's Flush waits for a reader, and returns syscall.EPIPE once that has left.
	Piped bool
	// Ack, unless it is zero, makes Group a share group, and is the verdict on each record that the sink has taken. Such
	// a query has only Topic, Follow and Limit in addition.
	Ack Verdict
	// Committed skips the records of aborted transactions, and reads no further than the first record of an open one.
	Committed bool
}

// Position is a place in every range. The zero value is the start.
type Position struct {
	kind positionKind
	n    int64
}

type positionKind int

const (
	fromStart positionKind = iota
	fromEnd
	byOffset
	byTime
)

// BeforeEnd is the position n offsets before the end of each range.
func BeforeEnd(n int64) Position { return Position{fromEnd, n} }

// AtOffset is the same offset in each range.
func AtOffset(offset int64) Position { return Position{byOffset, offset} }

// AtTime is the first record of each range whose timestamp is t or later.
func AtTime(t time.Time) Position { return Position{byTime, max(0, t.UnixMilli())} }

// After reports whether p is known to be after other, without a look at a range.
func (p Position) After(other Position) bool {
	if p.kind == fromEnd {
		return other.kind == fromEnd && p.n < other.n
	}
	return p.kind == other.kind && p.n > other.n
}

// endless is the stop offset of a range that is followed.
const endless = math.MaxInt64

// span is the part of a range that a query reads: the offsets from next to before stop.
type span struct {
	index      int32
	next, stop int64
	// start and end are the bounds of the log as last seen.
	start, end int64
	// stable is end, or with Query.Committed the last stable offset, when the span was made.
	stable int64
	// gaps are the offsets that the range has skipped.
	gaps gap.List
	// held says that an open transaction has lowered stop.
	held bool
	// resumed says that the span begins at the offset of a group.
	resumed bool
}

// count counts the offsets from from to before end that are in no gap.
func (sp *span) count(from, end int64) int64 {
	return sp.gaps.Count(vtop.Offset(from), vtop.Offset(end))
}

// spans finds the offsets of a query in some ranges.
func (s *session) spans(ctx context.Context, ranges []int32, q *Query) ([]span, error) {
	// The ends come first: a record that is written during a lookup by time must not be skipped. And only an open
	// transaction can keep a later stable offset below them.
	ends, err := s.offsetsAt(ctx, ranges, atEnd)
	stable := ends
	if err == nil && q.Committed {
		stable, err = s.offsetsWith(ctx, ranges, atEnd, true)
		for i, offset := range stable {
			ends[i] = max(ends[i], offset)
		}
	}
	if err != nil {
		return nil, err
	}
	starts, err := s.offsetsAt(ctx, ranges, atStart)
	if err != nil {
		return nil, err
	}
	gaps, err := s.findGaps(ctx, ranges, ends)
	if err != nil {
		return nil, err
	}
	from, err := s.locate(ctx, ranges, q.From, starts, stable, ends, gaps)
	if err != nil {
		return nil, err
	}
	until, err := s.locate(ctx, ranges, q.Until, starts, stable, ends, gaps)
	if err != nil {
		return nil, err
	}
	var out []span
	for _, i := range ranges {
		sp := span{index: i, next: from[i], stop: until[i], start: starts[i], end: ends[i], stable: stable[i],
			gaps: gaps[i]}
		future := q.Until.kind == byTime && sp.stop >= sp.end && q.Until.n > time.Now().UnixMilli()
		if q.Until.kind == fromStart || future {
			sp.stop = endless
		}
		q.turnPage(&sp)
		if !q.Follow {
			sp.held = min(sp.stop, sp.end) > sp.stable
			sp.stop = min(sp.stop, sp.stable)
		}
		out = append(out, sp)
	}
	return out, nil
}

// turnPage limits a span to the offsets that earlier pages have left. A range that was added since has only later ones.
func (q *Query) turnPage(sp *span) {
	var offset int64
	if int(sp.index) < len(q.Page) {
		offset = q.Page[sp.index]
	}
	if q.Page != nil && q.Last > 0 {
		sp.stop = min(sp.stop, offset)
	} else if q.Page != nil {
		sp.next = offset
	}
}

// locate returns the offset of a position in each range. Only an exact offset can be outside of the log.
func (s *session) locate(ctx context.Context, ranges []int32, p Position,
	starts, stable, ends map[int32]int64, gaps map[int32]gap.List) (at map[int32]int64, err error) {
	at = map[int32]int64{}
	if p.kind == byTime {
		if at, err = s.offsetsAt(ctx, ranges, p.n); err != nil {
			return nil, err
		}
	}
	for _, i := range ranges {
		switch {
		case p.kind == fromStart:
			at[i] = starts[i]
		case p.kind == fromEnd:
			at[i] = max(starts[i], int64(gaps[i].Back(vtop.Offset(stable[i]), p.n)))
		case p.kind == byOffset:
			at[i] = p.n
		case at[i] < 0:
			at[i] = ends[i]
		}
	}
	return at, nil
}

// plausibleLimit is the Query.Until up to which a script may mean an offset, even if its digits spell a date and the
// topic is short.
const plausibleLimit = 999_999

// checkOffset refuses a first offset that is beyond the end of all ranges, because it is probably a mistake.
func (s *session) checkOffset(q *Query, spans []span) error {
	highest := int64(0)
	for _, sp := range spans {
		highest = max(highest, sp.end)
	}
	for _, p := range []Position{q.From, q.Until} {
		at, ok := input.LooksLikeTime(p.n, time.Now())
		if !ok || p.kind != byOffset || p.n <= highest {
			continue
		}
		text := fmt.Sprintf("offset %d is beyond the end of %s; %s", p.n, q.Topic, input.TimeAdvice(p.n, at))
		if p == q.From || p.n > max(plausibleLimit, 2*highest) {
			return fmt.Errorf("%w: %s", ErrInput, text)
		}
		s.observer.note(text)
	}
	if q.From.kind == byOffset && q.From.n > highest && (q.Group == "" || q.Peek) { // a member starts at the end
		return fmt.Errorf("offset %d %w in %s, which ends at offset %d", q.From.n, ErrNotFound, q.Topic, highest)
	}
	return nil
}
