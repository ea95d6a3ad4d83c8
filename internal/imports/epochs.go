package imports

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// ClientID is that of an import at its source.
const ClientID = "vtop-import"

// IsSourceEpoch reports whether a client has an epoch from the source of a range. Such an epoch has not ended, so the
// client keeps its position.
func IsSourceEpoch(st *fsm.State, rg *fsm.Range, epoch vtop.Epoch) bool {
	if epoch < 0 || len(rg.Epochs) == 0 || epoch >= rg.Epochs[0].Epoch {
		return false
	}
	t, _ := st.Topic(rg.ID.Topic)
	return t.Source != nil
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
