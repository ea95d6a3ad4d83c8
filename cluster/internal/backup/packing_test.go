package backup

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// All ranges begin together, as after an upgrade. No point may have to merge many of them.
func TestMergeDue_SpreadsTheRanges(t *testing.T) {
	const ranges = 3300
	due := map[int]int{}
	for i := range int32(ranges) {
		chain := []archive.Object{{}}
		for !mergeDue(vtop.Range{Index: i}, chain, 0, mergeAfter) {
			chain = append(chain, archive.Object{PackSize: 1})
		}
		due[len(chain)-1]++
	}
	for packed, n := range due {
		if packed < 32 || packed > 64 || n > ranges/20 {
			t.Errorf("%d of %d ranges merge %d slices", n, ranges, packed)
		}
	}
}

func TestMergeDue_AnIdleRangeLeavesItsPack(t *testing.T) {
	chain := []archive.Object{{}, {PackSize: 1}}
	for age, want := range map[time.Duration]bool{2 * time.Hour: false, 6 * time.Hour: true, -6 * time.Hour: true} {
		if mergeDue(vtop.Range{}, chain, age.Milliseconds(), mergeAfter) != want {
			t.Errorf("after %s, a merge is due: %t", age, !want)
		}
	}
	if mergeDue(vtop.Range{}, chain[:1], time.Now().UnixMilli(), mergeAfter) {
		t.Error("a merge is due without a packed slice")
	}
}

func TestProducerStates_StayBelowTheirLimit(t *testing.T) {
	var s producerStates
	state, slice := make([]byte, maxStateBytes/2), archive.Object{Root: [32]byte{1}}
	for _, index := range []int32{0, 0, 0, 1, 2} {
		s.put(vtop.Range{Index: index}, slice, state)
	}
	_, second := s.after(vtop.Range{Index: 1}, slice)
	_, third := s.after(vtop.Range{Index: 2}, slice)
	_, other := s.after(vtop.Range{Index: 1}, archive.Object{Root: [32]byte{2}})
	if !second || third || other {
		t.Errorf("it has the second range: %t, the third: %t, another root: %t", second, third, other)
	}
	if s.retain(func(vtop.Range) bool { return false }); s.bytes != 0 {
		t.Errorf("%d bytes are left", s.bytes)
	}
}
