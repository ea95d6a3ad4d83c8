package share

import (
	"slices"
	"sort"
	"time"

	"github.com/vtop-log/vtop"
)

// Holder identifies the session that holds a lock. It is never 0.
type Holder uint64

// Queue is the state of one group and range in the memory of the range's leader. It is not safe for concurrent use.
//
// A change that must survive the leader gets a number, and its records can be neither locked nor acknowledged until
// Saved has confirmed that number.
type Queue struct {
	// start is the offset below which everything is finished and saved. The spans follow it without gaps. The offsets
	// above them are new.
	start vtop.Offset
	spans []span
	// open counts the offsets of the spans that take room in the window of locks.
	open int64
	// changes is the number of the last change, and saved that of the last saved one.
	changes, saved uint64
	givenUp        []Offsets
}

// Offsets are those from First to before End.
type Offsets struct{ First, End vtop.Offset }

// Len returns their number.
func (o Offsets) Len() int64 { return int64(o.End - o.First) }

// span is a run of offsets with the same state.
type span struct {
	Offsets
	state
}

// state is that of an offset. The zero value is a record that was never delivered.
type state struct {
	// done says that the offset is finished, and empty that the reason is the lack of a record.
	done, empty bool
	// deliveries includes the one of the present lock.
	deliveries int16
	failure    failure
	// letter is set while the record waits for its dead letter.
	letter Cause
	// lost is set from when the record is given up without a letter until that is saved.
	lost Cause
	// holder has a lock until expires. sent says that the response with the record was written completely.
	holder        Holder
	expires       time.Time
	sent, renewed bool
	// change is the number of the unsaved change that led to this state, or 0.
	change uint64
}

func (s *state) available() bool { return !s.done && s.letter == 0 && s.holder == 0 && s.change == 0 }

// isOpen includes an unsaved acknowledgement, so that members cannot run far ahead of what a failover would keep.
func (s *state) isOpen() bool { return !s.done || s.change != 0 && !s.empty }

// NewQueue continues from stored progress.
func NewQueue(p Progress) *Queue {
	q := &Queue{start: p.Start}
	for _, r := range p.Runs {
		q.grow(r.First)
		q.spans = append(q.spans,
			span{Offsets{r.First, r.End}, state{done: r.Done, deliveries: r.Deliveries, letter: r.Letter}})
	}
	q.tidy()
	return q
}

// end returns the first new offset.
func (q *Queue) end() vtop.Offset {
	if n := len(q.spans); n > 0 {
		return q.spans[n-1].End
	}
	return q.start
}

// grow adds the new offsets below end as available ones.
func (q *Queue) grow(end vtop.Offset) {
	if added := (Offsets{q.end(), end}); added.Len() > 0 {
		q.spans, q.open = append(q.spans, span{Offsets: added}), q.open+added.Len()
	}
}

// find returns the position of the first span that ends above an offset.
func (q *Queue) find(at vtop.Offset) int {
	return sort.Search(len(q.spans), func(i int) bool { return q.spans[i].End > at })
}

// cut makes a span begin at an offset, and returns its position.
func (q *Queue) cut(at vtop.Offset) int {
	i := q.find(at)
	if i == len(q.spans) || q.spans[i].First >= at {
		return i
	}
	q.spans = slices.Insert(q.spans, i, q.spans[i])
	q.spans[i].End, q.spans[i+1].First = at, at
	return i + 1
}

// edit lets change modify the known offsets among o. Call tidy after the last edit.
func (q *Queue) edit(o Offsets, change func(*span)) {
	if o.Len() <= 0 {
		return
	}
	first := q.cut(o.First)
	for i, end := first, q.cut(o.End); i < end; i++ {
		s := &q.spans[i]
		wasOpen := s.isOpen()
		if change(s); wasOpen && !s.isOpen() {
			q.open -= s.Len()
		}
	}
}

// editAll is edit and tidy for all offsets.
func (q *Queue) editAll(change func(*span)) {
	for i := range q.spans {
		change(&q.spans[i])
	}
	q.tidy()
}

// tidy joins equal neighbours, and moves the start.
func (q *Queue) tidy() {
	kept := q.spans[:0]
	q.open = 0
	for _, s := range q.spans {
		if s.isOpen() {
			q.open += s.Len()
		}
		switch last := len(kept) - 1; {
		case last < 0 && s.done && s.change == 0:
			q.start = s.End
		case last >= 0 && kept[last].state == s.state:
			kept[last].End = s.End
		default:
			kept = append(kept, s)
		}
	}
	q.spans = kept
}

// Trim forgets the offsets below the start of the stored progress, which rises when records are deleted.
func (q *Queue) Trim(start vtop.Offset) {
	if start > q.start {
		q.spans, q.start = slices.Delete(q.spans, 0, q.cut(start)), start
		q.tidy()
	}
}

// Changes returns the number of the last change, and that of the last saved one.
func (q *Queue) Changes() (last, saved uint64) { return q.changes, q.saved }

// Unsaved returns at most MaxRuns runs for Progress.With, and the number of the last change that they include.
func (q *Queue) Unsaved() (runs []Run, change uint64) {
	p := Progress{Start: -1} // so that no run moves its start
	for _, s := range q.spans {
		if s.change != 0 {
			p.add(Run{First: s.First, End: s.End, Done: s.done, Deliveries: s.deliveries, Letter: s.letter})
		}
	}
	return p.Runs, q.changes
}

// Saved confirms that the result of Unsaved is in the replicated state.
func (q *Queue) Saved(change uint64) {
	q.saved = max(q.saved, change)
	q.editAll(func(s *span) {
		if s.change <= change {
			s.change, s.empty, s.lost = 0, false, 0
		}
	})
}

// Head describes the oldest unfinished offset of a queue.
type Head struct {
	Offset vtop.Offset
	// Deliveries includes the one of Holder, who has a lock until Expires. Holder is 0 if nobody has one.
	Deliveries int16
	Holder     Holder
	Expires    time.Time
	// Letter says that the record waits for its dead letter.
	Letter bool
	// Held counts the locks on all records.
	Held int64
}

// Head returns the state of the first offset that is not both finished and saved.
func (q *Queue) Head() Head {
	h := Head{Offset: q.start}
	for i, s := range q.spans {
		if i == 0 {
			h.Deliveries, h.Holder, h.Expires, h.Letter = s.deliveries, s.holder, s.expires, s.letter != 0
		}
		if s.holder != 0 {
			h.Held += s.Len()
		}
	}
	return h
}

// GivenUp returns the records that were given up without a letter since the last call. Those that a member has rejected
// are among them only if a letter was due.
func (q *Queue) GivenUp() (records []Offsets) {
	records, q.givenUp = q.givenUp, nil
	return records
}

// nextChange returns the number for a state that must be saved.
func (q *Queue) nextChange() uint64 {
	q.changes++
	return q.changes
}
