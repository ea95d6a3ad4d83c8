package fsm

import (
	"sort"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// EmptyOffsets says how many offsets below a new log start hold nothing for a reader: markers, aborted records, and
// records that compaction has removed. Only the log shows that, so the leader counts them for the groups' offsets.
type EmptyOffsets struct {
	// Counts are sorted by From.
	Counts []EmptyCount `cbor:"1,keyasint,omitempty"`
}

// EmptyCount says that at least Count offsets are empty, from From to before the new log start.
type EmptyCount struct {
	From  vtop.Offset `cbor:"1,keyasint,omitempty"`
	Count int64       `cbor:"2,keyasint,omitempty"`
}

// From returns how many offsets are known to be empty, from the given one to before the new log start. That offset
// need not be listed, because a group may commit after the count. e may be nil.
func (e *EmptyOffsets) From(from vtop.Offset) (count int64) {
	if e == nil {
		return 0
	}
	i := sort.Search(len(e.Counts), func(i int) bool { return e.Counts[i].From >= from })
	if i < len(e.Counts) {
		count = e.Counts[i].Count
	}
	if i > 0 {
		count = max(count, e.Counts[i-1].Count-int64(from-e.Counts[i-1].From))
	}
	return count
}

func (s *shape) emptyOffsets(e *EmptyOffsets, start vtop.Offset) {
	s.must(len(e.Counts) > 0 && len(e.Counts) <= limits.EmptyCounts, "%d counts of empty offsets: must be 1 to %d",
		len(e.Counts), limits.EmptyCounts)
	last := vtop.Offset(-1)
	for _, c := range e.Counts {
		s.must(c.From > last, "the empty offsets from %d are out of order", c.From)
		s.must(c.Count > 0 && c.Count <= int64(start-c.From), "%d empty offsets from %d to before %d", c.Count, c.From, start)
		last = c.From
	}
}
