package backup

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
)

func TestCut_EndsOnlyAtALaterCommit(t *testing.T) {
	cut := &cutOrder{Floor: 10, Epoch: 5, Due: []fsm.DueMarker{{ProducerID: 1, Number: 7, Commit: true}}}
	for _, c := range []struct {
		name         string
		offset       vtop.Offset
		epoch        vtop.Epoch
		number       uint64
		commit, ends bool
	}{
		{"a later commit", 10, 5, 8, true, true},
		{"a later commit after a failover", 10, 6, 8, true, true},
		{"a later abort", 10, 5, 8, false, false},
		{"a due commit", 10, 5, 7, true, false},
		{"a commit below the floor", 9, 5, 6, true, false},
		{"a commit that a recovery has removed from the metadata", 10, 4, 6, true, false},
	} {
		b := batch.Marker{ProducerID: 1, Number: fsm.MarkerNumber(c.number), Commit: c.commit}.Batch(0)
		if b.Stamp(c.offset, c.epoch); cut.endsAt(b) != c.ends {
			t.Errorf("%s ends the cut: %t", c.name, !c.ends)
		}
	}
}

// After a recovery, the offsets from 15 on have other records.
func TestCut_ReusesNoSliceOfALostHistory(t *testing.T) {
	cut := &cutOrder{Slices: []archive.Object{{End: 10, SliceEpoch: 1}, {Base: 10, End: 20, SliceEpoch: 1}}}
	if chain := cut.reusable(vtop.EpochTable{{Epoch: 1}, {Epoch: 2, Start: 15}}, 30); len(chain) != 1 {
		t.Errorf("the chain is %+v", chain)
	}
}
