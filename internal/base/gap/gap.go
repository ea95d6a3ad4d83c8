// Package gap has the rules for the offsets that a range skips, so that no offset gets a second record. A recovery, a
// restore and a forced cut-over each leave a gap. Section 25 of docs/internals/protocol.md explains why that suffices.
package gap

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
)

const (
	// Fallback is the size of a gap whose end the clock cannot give.
	Fallback = 1 << 30
	// MaxGaps limits a List (I13). Beyond it, the smallest gap is forgotten, and counts as records.
	MaxGaps = 256

	// perMillisecond is the rate of the clock in offsets. latestTime keeps it from overflowing.
	perMillisecond, latestTime = 1000, 1 << 50
)

// End returns the first offset for new records after a loss. known is the highest offset that the range is known to
// have reached, and now is in Unix milliseconds.
//
// The result is the time in microseconds. A cluster cannot know what another one has written after it restored the same
// point, but that was earlier, and a range gets less than one record in a microsecond.
func End(known vtop.Offset, now int64) vtop.Offset {
	if clock := vtop.Offset(min(max(now, 0), latestTime) * perMillisecond); clock > known {
		return clock
	}
	return known + Fallback
}

// Gap says that the offsets from From to before To have no records. If the two are equal, the gap is planned: the next
// epoch will say where it begins.
type Gap struct {
	From vtop.Offset `cbor:"1,keyasint,omitempty"`
	To   vtop.Offset `cbor:"2,keyasint,omitempty"`
}

// List has the gaps of one range in order. They may touch, but don't overlap. A List is immutable.
type List []Gap

// Next returns the offset below which no client may write.
func (l List) Next() vtop.Offset {
	if len(l) == 0 {
		return 0
	}
	return l[len(l)-1].To
}

// With adds a gap. It replaces the planned gap and those that end above its beginning, which the log has lost.
func (l List) With(g Gap) List {
	out := slices.DeleteFunc(slices.Clone(l.Below(g.From)), func(old Gap) bool { return old.From == old.To })
	if len(out) >= MaxGaps {
		smallest := slices.MinFunc(out, func(a, b Gap) int { return cmp.Compare(a.To-a.From, b.To-b.From) })
		out = slices.DeleteFunc(out, func(old Gap) bool { return old == smallest })
	}
	return append(out, g)
}

// Plan adds a gap that ends at End.
func (l List) Plan(known vtop.Offset, now int64) List {
	end := End(max(known, l.Next()), now)
	return l.With(Gap{end, end})
}

// Started returns the gaps after an epoch has started at an offset. If the log lacks the last gap, that begins there.
func (l List) Started(start vtop.Offset) List {
	if start >= l.Next() {
		return l
	}
	return l.With(Gap{start, l.Next()})
}

// Below returns the gaps that end at or below an offset.
func (l List) Below(end vtop.Offset) List {
	for i, g := range slices.Backward(l) {
		if g.To <= end {
			return l[:i+1]
		}
	}
	return nil
}

// Trim drops the gaps after which records were deleted. A reader in any other gap has missed nothing.
func (l List) Trim(logStart vtop.Offset) List {
	for i, g := range l {
		if l.Past(g.To) >= logStart {
			return l[i:]
		}
	}
	return nil
}

// Past returns the first offset from o on that is in no gap.
func (l List) Past(o vtop.Offset) vtop.Offset {
	for _, g := range l {
		if g.From <= o && o < g.To {
			o = g.To
		}
	}
	return o
}

// Skipped counts the offsets from from to before end that are in a gap.
func (l List) Skipped(from, end vtop.Offset) (count int64) {
	for _, g := range l {
		count += int64(max(min(g.To, end)-max(g.From, from), 0))
	}
	return count
}

// Count counts the offsets from from to before end that are in no gap. It is 0 if end is below from.
func (l List) Count(from, end vtop.Offset) int64 {
	return int64(max(end-from, 0)) - l.Skipped(from, end)
}

// Outside iterates over the parts of the offsets from from to before end that are in no gap.
func (l List) Outside(from, end vtop.Offset) iter.Seq2[vtop.Offset, vtop.Offset] {
	return func(yield func(from, end vtop.Offset) bool) {
		at := from
		for _, g := range l {
			if next := min(g.From, end); g.From < g.To && at < next && !yield(at, next) {
				return
			}
			if g.From < g.To {
				at = max(at, g.To)
			}
		}
		if at < end {
			yield(at, end)
		}
	}
}

// Back returns the highest offset from which Count up to end is n. The result can be negative.
func (l List) Back(end vtop.Offset, n int64) vtop.Offset {
	at := end - vtop.Offset(n)
	for _, g := range slices.Backward(l) {
		if at < min(g.To, end) && g.From < end {
			at -= min(g.To, end) - g.From
		}
	}
	return at
}

// Check returns an error unless the list is valid.
func (l List) Check() error {
	if len(l) > MaxGaps {
		return fmt.Errorf("%d gaps, at most %d", len(l), MaxGaps)
	}
	var end vtop.Offset
	for _, g := range l {
		if g.From < end || g.To < g.From {
			return fmt.Errorf("the gap from offset %d to %d is invalid, or does not follow offset %d", g.From, g.To, end)
		}
		end = g.To
	}
	return nil
}
