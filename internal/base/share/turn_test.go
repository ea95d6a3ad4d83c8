package share

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

// lookAt shows a Turn the ranges 0 to 2 of a member. This node leads range 1.
func lookAt(turn *Turn, second int, last [3]int64) {
	var ranges []MemberRange
	for i, n := range last {
		ranges = append(ranges, MemberRange{Range: vtop.Range{Index: int32(i)}, Suspects: n, Last: n, Here: i == 1})
	}
	turn.Look(ranges, time.Unix(int64(second), 0), Settings{LockTime: 30 * time.Second})
}

func TestTurn_Look(t *testing.T) {
	type look struct {
		second       int
		last         [3]int64
		mine, pauses bool
	}
	for name, looks := range map[string][]look{
		"after a crash, the ranges go in order and nothing else is delivered": {
			{0, [3]int64{2, 1, 1}, false, true}, {1, [3]int64{1, 1, 1}, false, true}, {2, [3]int64{0, 1, 1}, true, true},
			{3, [3]int64{0, 0, 0}, false, false}},
		"the other nodes get time to store the same crash": {
			{0, [3]int64{0, 1, 0}, false, true}, {1, [3]int64{0, 1, 0}, true, true}},
		"records that the member has released stop no others": {
			{0, [3]int64{0, 0, 0}, false, false}, {1, [3]int64{1, 1, 0}, false, false}, {2, [3]int64{0, 1, 0}, true, false}},
		"a range is inherited only once": {
			{0, [3]int64{1, 0, 0}, false, true}, {1, [3]int64{0, 0, 0}, false, false}, {2, [3]int64{1, 0, 0}, false, false}},
		"a range that stands still is waited for only a lock time": {
			{0, [3]int64{2, 1, 0}, false, true}, {20, [3]int64{1, 1, 0}, false, true}, {50, [3]int64{1, 1, 0}, false, true},
			{51, [3]int64{1, 1, 0}, true, false}},
		"work in other ranges does not renew that wait": {
			{0, [3]int64{1, 3, 0}, false, true}, {31, [3]int64{1, 3, 0}, true, false}, {32, [3]int64{1, 2, 0}, true, false}},
		"the work of this node counts as movement": {
			{0, [3]int64{0, 3, 1}, false, true}, {20, [3]int64{0, 2, 1}, true, true}, {40, [3]int64{0, 1, 1}, true, true}},
	} {
		var turn Turn
		for _, l := range looks {
			if lookAt(&turn, l.second, l.last); turn.Mine != l.mine || (turn.Pauses != 0) != l.pauses {
				t.Errorf("%s: got mine %t and pauses %b, want %+v", name, turn.Mine, turn.Pauses, l)
			}
		}
	}
}

func TestTurn_NewRecordsWaitOnlyForWhatACrashCanLeave(t *testing.T) {
	for _, tc := range []struct {
		limit int16
		last  int64
		waits bool
	}{{5, fewLast, true}, {5, fewLast + 1, false}, {4, 100, false}, {3, 100, true}, {2, 100, true}} {
		var turn Turn
		for last := tc.last; last > 0; last-- {
			turn.Look([]MemberRange{{Suspects: last, Last: last}}, time.Unix(0, 0), Settings{Deliveries: tc.limit})
			if turn.Pauses&Retried == 0 || (turn.Pauses&New != 0) != tc.waits {
				t.Fatalf("%+v: with %d left, the kinds %b wait", tc, last, turn.Pauses)
			}
		}
	}
}

func TestTurn_FetchesWaitLessWhileSuspectsMove(t *testing.T) {
	var turn Turn
	for _, l := range []struct {
		second int
		last   [3]int64
		want   time.Duration
	}{{0, [3]int64{}, 0}, {1, [3]int64{2}, 5 * time.Millisecond}, {9, [3]int64{2}, time.Second},
		{10, [3]int64{1}, 5 * time.Millisecond}, {11, [3]int64{}, 0}} {
		if lookAt(&turn, l.second, l.last); turn.Poll != l.want {
			t.Errorf("got %s, want %+v", turn.Poll, l)
		}
	}
}

func TestTurn_AMemberOfOneNodeDoesNotWait(t *testing.T) {
	var turn Turn
	turn.Look([]MemberRange{{Suspects: 1, Last: 1, Here: true}}, time.Unix(0, 0), Settings{LockTime: time.Second})
	if !turn.Mine || turn.Pauses != 0 || turn.Poll != 0 {
		t.Errorf("got %+v, want a last delivery immediately", turn)
	}
}
