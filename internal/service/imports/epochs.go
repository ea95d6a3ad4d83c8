package imports

import (
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// ClientID is that of an import at its source.
const ClientID = "vtop-import"

// SourceEpochEnd returns the end of an epoch that a client has from the source of a range, and false for other epochs.
// They all end at the cut-over, so the client keeps its position.
func SourceEpochEnd(st *fsm.State, rg *fsm.Range, epoch vtop.Epoch, logStart, logEnd vtop.Offset) (vtop.Offset, bool) {
	if epoch < 0 || len(rg.Epochs) == 0 || epoch >= rg.Epochs[0].Epoch {
		return 0, false
	}
	if t, _ := st.Topic(rg.ID.Topic); t.Source != nil {
		return math.MaxInt64, true
	}
	end := min(rg.CutOver.Next, logEnd)
	for _, lost := range rg.LostOffsets { // other records may have taken these offsets
		if rg.CutOver.Next == rg.CutOver.Copied {
			end = min(end, lost.From)
		}
	}
	return end, end > max(logStart, rg.Start(), rg.Epochs[0].Start)
}

// GivenUp returns where the copy in another cluster diverges from a range that has given up its records, or nil. To a
// consumer, that recovery looks like a trim. An import would follow it, and delete the last copy.
func GivenUp(st *fsm.State, r vtop.Range, spec vtop.FetchSpec) *vtop.EpochOffset {
	rg, ok := st.Range(r)
	if !ok || spec.LastFetchedEpoch < 0 {
		return nil
	}
	for _, lost := range rg.LostOffsets {
		if spec.LastFetchedEpoch <= lost.Epoch && lost.From < min(spec.Offset, lost.To) && lost.To <= rg.Start() {
			return &vtop.EpochOffset{Epoch: spec.LastFetchedEpoch, Offset: lost.From}
		}
	}
	return nil
}
