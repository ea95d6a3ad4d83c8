package repair

import (
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// snapshotOf returns the segments [first, last) with 10 records each. The log start is in the first segment.
func snapshotOf(first, last int) *transport.Snapshot {
	s := &transport.Snapshot{Epoch: 1, LogStart: vtop.Offset(10 * first), SealedEnd: vtop.Offset(10 * last),
		Producers: []byte{byte(first)}}
	for i := first; i < last; i++ {
		s.Segments = append(s.Segments,
			transport.SealedSegment{Base: vtop.Offset(10 * i), End: vtop.Offset(10 * (i + 1)), Bytes: 1,
				Root: [32]byte{byte(i + 1)}})
	}
	return s
}

// The leader's list must match the catalogue.
func TestSnapshotAgrees(t *testing.T) {
	s := snapshotOf(1, 4)
	known := func(edit func(base vtop.Offset, end *vtop.Offset, root *[32]byte) bool) func(vtop.Offset) (vtop.Offset,
		[32]byte, bool) {
		return func(base vtop.Offset) (vtop.Offset, [32]byte, bool) {
			end, root := base+10, [32]byte{byte(base/10 + 1)}
			ok := edit(base, &end, &root)
			return end, root, ok
		}
	}
	same := func(vtop.Offset, *vtop.Offset, *[32]byte) bool { return true }
	if behind, err := snapshotAgrees(s, 10, known(same)); behind || err != nil {
		t.Errorf("the same: %t, %v", behind, err)
	}
	if behind, err := snapshotAgrees(s, 10,
		known(func(base vtop.Offset, _ *vtop.Offset, _ *[32]byte) bool { return base < 30 })); !behind || err != nil {
		t.Errorf("not applied yet: %t, %v", behind, err)
	}
	if behind, err := snapshotAgrees(s, 20,
		known(func(base vtop.Offset, _ *vtop.Offset, _ *[32]byte) bool { return base >= 20 })); behind || err != nil {
		t.Errorf("reclaimed: %t, %v", behind, err)
	}
	for name, edit := range map[string]func(base vtop.Offset, end *vtop.Offset, root *[32]byte) bool{
		"another root": func(_ vtop.Offset, _ *vtop.Offset, root *[32]byte) bool { root[9] ^= 1; return true },
		"another end":  func(_ vtop.Offset, end *vtop.Offset, _ *[32]byte) bool { *end++; return true },
	} {
		if _, err := snapshotAgrees(s, 10, known(edit)); !errors.Is(err, transport.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
