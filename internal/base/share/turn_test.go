package share

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

// The member has the ranges 0 to 2, and this node leads range 1.
func TestTurn_Look(t *testing.T) {
	type look struct {
		second         int
		last           [3]int64
		allows, pauses bool
	}
	for name, looks := range map[string][]look{
		"after a crash, the ranges go in order and nothing else is delivered": {
			{0, [3]int64{2, 1, 1}, false, true}, {1, [3]int64{1, 1, 1}, false, true}, {2, [3]int64{0, 1, 1}, true, true},
			{3, [3]int64{0, 0, 0}, false, false}},
		"the other nodes get time to store the same crash": {
			{0, [3]int64{0, 1, 0}, false, false}, {1, [3]int64{0, 1, 0}, true, false}},
		"records that the member has released stop no others": {
			{0, [3]int64{0, 0, 0}, false, false}, {1, [3]int64{1, 1, 0}, false, false}, {2, [3]int64{0, 1, 0}, true, false}},
		"a range is inherited only once": {
			{0, [3]int64{1, 0, 0}, false, true}, {1, [3]int64{0, 0, 0}, false, false}, {2, [3]int64{1, 0, 0}, false, false}},
		"a range that stands still is waited for only a lock time": {
			{0, [3]int64{2, 1, 0}, false, true}, {20, [3]int64{1, 1, 0}, false, true}, {50, [3]int64{1, 1, 0}, false, true},
			{51, [3]int64{1, 1, 0}, true, false}},
		"the work of this node counts as movement": {
			{0, [3]int64{0, 3, 1}, false, true}, {20, [3]int64{0, 2, 1}, true, true}, {40, [3]int64{0, 1, 1}, true, true}},
	} {
		var turn Turn
		for _, l := range looks {
			var ranges []RangeLast
			for i, last := range l.last {
				ranges = append(ranges, RangeLast{Range: vtop.Range{Index: int32(i)}, Last: last, Here: i == 1})
			}
			turn.Look(ranges, time.Unix(int64(l.second), 0), Settings{LockTime: 30 * time.Second})
			if allows := turn.Allows(vtop.Range{Index: 1}); allows != l.allows || turn.Pauses() != l.pauses {
				t.Errorf("%s: got allows %t and pauses %t, want %+v", name, allows, turn.Pauses(), l)
			}
		}
	}
}

func TestTurn_AMemberOfOneNodeDoesNotWait(t *testing.T) {
	var turn Turn
	turn.Look([]RangeLast{{Last: 1, Here: true}}, time.Unix(0, 0), Settings{LockTime: time.Second})
	if !turn.Allows(vtop.Range{}) || turn.Pauses() {
		t.Errorf("got %+v, want a last delivery immediately", turn)
	}
}
