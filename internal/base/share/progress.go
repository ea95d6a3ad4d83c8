package share

import (
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// MaxRuns limits the runs of one Progress (I13). A Queue stays below it: it has at most MaxLocks open records, and one
// finished run between any two.
const MaxRuns = 3 * MaxLocks

// Progress says which records of a range a group has finished. It is immutable, including its slice.
type Progress struct {
	// Start is the first offset that is not finished.
	Start vtop.Offset `cbor:"1,keyasint,omitempty"`
	// Runs are in order. An offset that none of them has is available, and no delivery of it has been counted.
	Runs []Run `cbor:"2,keyasint,omitempty"`
}

// Run describes the offsets from First to before End. They are done. Or they have had some failed deliveries, and are
// available unless they wait for a dead letter.
type Run struct {
	First      vtop.Offset `cbor:"1,keyasint,omitempty"`
	End        vtop.Offset `cbor:"2,keyasint,omitempty"`
	Done       bool        `cbor:"3,keyasint,omitempty"`
	Deliveries int16       `cbor:"4,keyasint,omitempty"`
	Letter     Cause       `cbor:"5,keyasint,omitempty" since:"dead-letters"`
}

// Cause says why a record is given up. It is 0 for one that is not.
type Cause uint8

// The causes.
const (
	Rejected Cause = iota + 1
	AtLimit
)

// With merges changes, which have passed CheckRuns, into the progress. A finished offset stays finished, a letter stays
// due until then, and a count never falls. So the order of changes does not matter, and a repeated one does no harm.
func (p Progress) With(changes []Run) Progress {
	out, old := Progress{Start: p.Start}, p.Runs
	for at := p.Start; ; {
		if old, changes = above(old, at), above(changes, at); len(old)+len(changes) == 0 {
			return out
		}
		a, b := runAt(old, at), runAt(changes, at)
		merged := Run{First: at, End: min(a.End, b.End), Done: a.Done || b.Done}
		if !merged.Done {
			merged.Deliveries, merged.Letter = max(a.Deliveries, b.Deliveries), max(a.Letter, b.Letter)
		}
		out.add(merged)
		at = merged.End
	}
}

// above drops the runs that end at or below an offset.
func above(runs []Run, at vtop.Offset) []Run {
	for len(runs) > 0 && runs[0].End <= at {
		runs = runs[1:]
	}
	return runs
}

// runAt returns the first run if it has the offset, or else the untouched offsets before it.
func runAt(runs []Run, at vtop.Offset) Run {
	switch {
	case len(runs) == 0:
		return Run{End: math.MaxInt64}
	case runs[0].First > at:
		return Run{End: runs[0].First}
	}
	return runs[0]
}

// add appends a run in the shortest form.
func (p *Progress) add(r Run) {
	last := len(p.Runs) - 1
	switch {
	case r.First >= r.End || !r.Done && r.Deliveries == 0:
	case r.Done && r.First == p.Start:
		p.Start = r.End
	case last >= 0 && p.Runs[last].End == r.First && p.Runs[last].Done == r.Done &&
		p.Runs[last].Deliveries == r.Deliveries && p.Runs[last].Letter == r.Letter:
		p.Runs[last].End = r.End
	default:
		p.Runs = append(p.Runs, r)
	}
}

// From returns the progress after the records below start were deleted.
func (p Progress) From(start vtop.Offset) Progress {
	if start <= p.Start {
		return p
	}
	return Progress{Start: start}.With(p.Runs)
}

// Below forgets the offsets from end on, because the log has lost them.
func (p Progress) Below(end vtop.Offset) Progress {
	out := Progress{Start: min(p.Start, end)}
	for _, r := range p.Runs {
		r.End = min(r.End, end)
		out.add(r)
	}
	return out
}

// End returns the offset from which on the progress knows nothing.
func (p Progress) End() vtop.Offset {
	if n := len(p.Runs); n > 0 {
		return p.Runs[n-1].End
	}
	return p.Start
}

// Finished counts the finished offsets from Start to before end.
func (p Progress) Finished(end vtop.Offset) int64 { return p.FinishedOutside(end, nil) }

// Lag counts the offsets below end that are neither finished nor in a gap.
func (p Progress) Lag(end vtop.Offset, gaps gap.List) int64 {
	return gaps.Count(p.Start, end) - p.FinishedOutside(end, gaps)
}

// FinishedOutside is like Finished, but does not count the gaps.
func (p Progress) FinishedOutside(end vtop.Offset, gaps gap.List) (count int64) {
	for _, r := range p.Runs {
		if r.Done {
			count += gaps.Count(r.First, min(r.End, end))
		}
	}
	return count
}

// Letters counts the records that wait for their dead letter.
func (p Progress) Letters() (count int64) {
	for _, r := range p.Runs {
		if r.Letter != 0 {
			count += int64(r.End - r.First)
		}
	}
	return count
}

// Unread counts the records that the group loses if those below end are deleted. emptyFrom returns how many offsets
// have no record, from its argument to before end. It is asked only above End, because the leader has finished the
// empty offsets below that.
func (p Progress) Unread(end vtop.Offset, emptyFrom func(vtop.Offset) int64) int64 {
	count := int64(max(end-p.Start, 0)) - p.Finished(end)
	if p.End() < end {
		count -= emptyFrom(p.End())
	}
	return count
}

// Check returns an error unless the progress is valid.
func (p Progress) Check() error {
	if p.Start < 0 {
		return fmt.Errorf("start offset %d is negative", p.Start)
	}
	if len(p.Runs) > 0 && (p.Runs[0].First < p.Start || p.Runs[0].First == p.Start && p.Runs[0].Done) {
		return fmt.Errorf("run %+v cannot follow the start offset %d", p.Runs[0], p.Start)
	}
	return CheckRuns(p.Runs)
}

// CheckRuns returns an error unless the runs are in order, and each is either done or has deliveries.
func CheckRuns(runs []Run) error {
	if len(runs) > MaxRuns {
		return fmt.Errorf("%d runs of offsets, at most %d", len(runs), MaxRuns)
	}
	var end vtop.Offset
	for _, r := range runs {
		if r.First < end || r.End <= r.First || r.Deliveries < 0 || r.Done == (r.Deliveries > 0) ||
			r.Letter > AtLimit || r.Done && r.Letter != 0 {
			return fmt.Errorf("run %+v is invalid, or does not follow offset %d", r, end)
		}
		end = r.End
	}
	return nil
}
