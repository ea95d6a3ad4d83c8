package compact

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// MaxMarks limits Progress.Marks (I13).
const MaxMarks = 16

// Progress is what the complete passes of a range have achieved. The zero value is a range that was never compacted.
type Progress struct {
	// Below Clean, no key has more than one record.
	Clean vtop.Offset
	// Unreadable is the offset after the last batch that could not be decoded, or 0. Such a batch may have an old value
	// of any key, so no tombstone expires while it is in the log.
	Unreadable vtop.Offset
	// Marks has the passes whose tombstones have not been removed yet, oldest first.
	Marks []Mark
}

// Mark says that the values which the tombstones below End delete were gone at the time At, in Unix milliseconds. The
// retention of these tombstones counts from then, because a consumer may have read such a value just before.
type Mark struct {
	End vtop.Offset
	At  int64
}

// longAgo is the time of an expired mark whose only remaining tombstone is the last record of the range. The mark makes
// no pass due until a later record is committed.
const longAgo = 0

// After returns the progress once all steps of a pass over the log are done. now is in Unix milliseconds.
func (l Log) After(keys *Keys, now int64) Progress {
	next := l.Progress.After(keys, now)
	for i, m := range next.Marks {
		// A mark above From is this pass's own, and its time is not final.
		if keys.pass.Horizon == l.lastOffset() && m.End <= keys.pass.From && l.expired(m, now) {
			next.Marks[i].At = longAgo
		}
	}
	return next
}

// After advances the progress by a complete pass. Log.After adds the rule for the last record of a range.
func (p Progress) After(keys *Keys, now int64) Progress {
	next := Progress{Clean: max(p.Clean, keys.pass.To), Unreadable: max(p.Unreadable, keys.unreadableEnd)}
	for _, m := range p.Marks {
		if m.End > keys.pass.Horizon {
			next.Marks = append(next.Marks, m)
		}
	}
	if keys.tombstoneEnd > 0 {
		next.Marks = append(next.Marks, Mark{End: keys.tombstoneEnd, At: now})
	}
	if len(next.Marks) > MaxMarks {
		next.Marks = thin(next.Marks)
	}
	return next
}

// thin drops the mark whose neighbours are closest in time. Its tombstones then expire with the next mark: later, never
// earlier. The oldest mark stays, so frequent passes cannot postpone expiry indefinitely.
func thin(marks []Mark) []Mark {
	best := 1
	for i := 2; i < len(marks)-1; i++ {
		if marks[i+1].At-marks[i-1].At < marks[best+1].At-marks[best-1].At {
			best = i
		}
	}
	return slices.Delete(marks, best, best+1)
}
