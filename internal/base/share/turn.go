package share

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

// settleTime lets the other nodes store their part of a crash, before a node makes a last delivery.
const settleTime = 500 * time.Millisecond

// Turn makes the nodes from which one member reads take turns at last deliveries, without a message between them. Each
// has a Turn for the member, and shows it the stored progress:
//
//   - Last deliveries are made in the order of the ranges.
//   - A member that gets a range with records for their last delivery probably replaces one that crashed. The other nodes
//     give it nothing else until those are finished. Records that it has released itself don't have that effect.
//   - Both waits end if such records get no fewer for a lock time, because their range may be unreadable.
//
// The zero value is ready for the first Look.
type Turn struct {
	ranges []RangeLast
	// began is when any range got such records. least is their lowest number since, and fell when they reached it.
	began, fell time.Time
	least       int64

	open, pauses bool
	// next is the first range elsewhere that has such records, if waits is set.
	next  vtop.Range
	waits bool
}

// RangeLast describes one range of a member.
type RangeLast struct {
	Range vtop.Range
	// Last is the result of Progress.Last, and Here says that this node leads the range.
	Last int64
	Here bool
	// inherited says that the range has had such records ever since the member got it.
	inherited bool
}

// Look decides again. ranges has all of the member's in order, and then belongs to the Turn.
func (t *Turn) Look(ranges []RangeLast, now time.Time, settings Settings) {
	var total int64
	spread := false
	t.pauses, t.waits = false, false
	for i := range ranges {
		r := &ranges[i]
		if total, spread = total+r.Last, spread || !r.Here; r.Last == 0 {
			continue
		}
		at, had := slices.BinarySearchFunc(t.ranges, r.Range,
			func(a RangeLast, b vtop.Range) int { return a.Range.Compare(b) })
		r.inherited = !had || t.ranges[at].inherited
		t.pauses = t.pauses || r.inherited && !r.Here
		if !t.waits && !r.Here {
			t.next, t.waits = r.Range, true
		}
	}
	if t.ranges = ranges; t.least == 0 {
		t.began = now
	}
	if t.least == 0 || total < t.least {
		t.least, t.fell = total, now
	}
	if now.Sub(t.fell) > settings.LockTime {
		t.pauses, t.waits = false, false
	}
	t.open = !spread || total > 0 && now.Sub(t.began) >= settleTime
}

// Allows reports whether this node may make a last delivery from a range.
func (t *Turn) Allows(r vtop.Range) bool { return t.open && (!t.waits || r.Compare(t.next) < 0) }

// Pauses reports whether this node must deliver no other records.
func (t *Turn) Pauses() bool { return t.pauses }
