package share

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// settleTime lets the other nodes store their part of a crash, before a node makes a last delivery.
	settleTime = 500 * time.Millisecond
	// fewLast is more last deliveries than a crash leaves, if the delivery before them is a suspect's: see span.portion.
	fewLast = 16
)

// Turn makes the nodes from which one member reads take turns at last deliveries, without a message between them. Each
// has a Turn for the member, and shows it the stored progress:
//
//   - The turn belongs to the leader of the first range that has records for their last delivery.
//   - A member that gets a range with such records probably replaces one that crashed. It gets nothing else until they
//     are finished. If they are too many for a crash, it gets new records too.
//   - Both rules end if that first range stands still for a lock time, because it may be unreadable.
//
// The zero value is ready for the first Look.
type Turn struct {
	// Mine allows last deliveries on this node, and Pauses has the other kinds that must wait.
	Mine   bool
	Pauses Kinds
	// Poll limits the wait of a fetch, unless it is 0. No signal comes when the turn passes on, and librdkafka fetches
	// from one node at a time, so each idle node would delay each response with a suspect.
	Poll time.Duration

	ranges []MemberRange
	// many says that the member has inherited more than a crash leaves.
	many bool
	// first is the first range with last deliveries. began is since when there is such a range, and stood since when it
	// is the same. moved is when the suspects of any range last changed.
	first               MemberRange
	began, stood, moved time.Time
}

// MemberRange describes one range of a member.
type MemberRange struct {
	Range vtop.Range
	// Suspects and Last are the results of Progress.Suspects, and Here says that this node leads the range.
	Suspects, Last int64
	Here           bool
	// inherited says that the range has had last deliveries ever since the member got it.
	inherited bool
}

// Look decides again. ranges has all of the member's in order, and then belongs to the Turn.
func (t *Turn) Look(ranges []MemberRange, now time.Time, settings Settings) {
	var first MemberRange
	var spread, suspects bool
	var inherited int64
	for i := range ranges {
		r := &ranges[i]
		if spread, suspects = spread || !r.Here, suspects || r.Suspects > 0; r.Last == 0 {
			continue
		}
		if first.Last == 0 {
			first = MemberRange{Range: r.Range, Last: r.Last, Here: r.Here}
		}
		at, had := slices.BinarySearchFunc(t.ranges, r.Range,
			func(a MemberRange, b vtop.Range) int { return a.Range.Compare(b) })
		if r.inherited = !had || t.ranges[at].inherited; r.inherited {
			inherited += r.Last
		}
	}
	if t.first.Last == 0 {
		t.began = now
	}
	if first != t.first {
		t.stood = now
	}
	if !slices.Equal(ranges, t.ranges) {
		t.moved = now
	}
	t.ranges, t.first, t.Poll, t.Pauses = ranges, first, 0, 0
	t.many = t.many && inherited > 0 || inherited > fewLast && kindAfter(settings.Deliveries-2, settings) == Suspect
	stuck := now.Sub(t.stood) > settings.LockTime
	t.Mine = !spread || first.Last > 0 && (stuck || first.Here && now.Sub(t.began) >= settleTime)
	if spread && inherited > 0 && !stuck {
		if t.Pauses = Retried | Suspect | Failing; !t.many {
			t.Pauses |= New
		}
	}
	if spread && suspects {
		t.Poll = max(now.Sub(t.moved)/8, 5*time.Millisecond)
	}
}
