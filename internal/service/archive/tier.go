package archive

import (
	"fmt"
	"iter"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// ObjectOf returns the reference to the object of a tiered segment.
func ObjectOf(seg *fsm.StoredSegment) Object {
	return Object{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root, SealedAt: seg.SealedAt,
		Generation: seg.Generation, Index: seg.Index, Nonce: seg.Nonce, Size: seg.Size}
}

// Stored is the reverse of ObjectOf.
func (o Object) Stored(maxTime int64) fsm.StoredSegment {
	return fsm.StoredSegment{Base: o.Base, End: o.End, Bytes: o.Bytes, Root: o.Root, SealedAt: o.SealedAt,
		Generation: o.Generation, MaxTime: maxTime, Index: o.Index, Nonce: o.Nonce, Size: o.Size}
}

// Place is where the object of a tiered segment may be. Store is a URL, or empty for the cluster's own store.
type Place struct{ Store, Key string }

// Places returns the own place of a cluster's tiered segment, and then those of its lenders.
func Places(cluster vtop.ClusterID, seg *fsm.TieredSegment) []Place {
	o := ObjectOf(&seg.StoredSegment)
	places := []Place{{Key: o.Key(cluster, seg.Range)}}
	for _, l := range seg.Lenders {
		o.Index = l.Index
		places = append(places, Place{l.Store, o.Key(l.Cluster, vtop.Range{Topic: l.Topic, Index: seg.Range.Index})})
	}
	return places
}

// Tiered iterates over the tiered segments of all ranges.
func (p *Point) Tiered() iter.Seq[*fsm.TieredSegment] {
	return func(yield func(*fsm.TieredSegment) bool) {
		for id, r := range p.Ranges() {
			for _, seg := range r.Tier {
				if !yield(&fsm.TieredSegment{Range: id, StoredSegment: seg}) {
					return
				}
			}
		}
	}
}

// Start returns the first offset that clients can read.
func (r *Range) Start() vtop.Offset {
	if len(r.Tier) > 0 {
		return r.TierStart
	}
	return r.LogStart
}

// TierSums returns the sums of the tiered segments.
func (r *Range) TierSums() (sums fsm.Tier) {
	for i := range r.Tier {
		sums = sums.With(&r.Tier[i])
		sums.Start = r.TierStart
	}
	return sums
}

// SetStart gives the range the log start and the tier that it has in a state.
func (r *Range) SetStart(st *fsm.State, rg *fsm.Range) {
	r.LogStart, r.TierStart, r.Tier = rg.LogStart, rg.Tier.Start, nil
	for seg := range st.TieredFrom(rg.ID, 0) {
		r.Tier = append(r.Tier, seg.StoredSegment)
	}
}

func (r *Range) checkTier() error {
	var previous vtop.Offset
	for _, seg := range r.Tier {
		if !seg.Fits(previous, r.TierStart, r.LogStart) || r.TierStart < 0 {
			return fmt.Errorf("the tier from offset %d to %d cannot have the segment [%d, %d)", r.TierStart, r.LogStart,
				seg.Base, seg.End)
		}
		previous = seg.End
	}
	return nil
}
