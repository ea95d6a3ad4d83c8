package fsm

import (
	"slices"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// HeldPoint is a point that may have the only copy of records. It is not thinned, and its age counts from Since.
type HeldPoint struct {
	ID uint64 `cbor:"1,keyasint,omitempty"`
	// Since is the time of the loss, in Unix milliseconds. Reason says what happened then, for display.
	Since  int64  `cbor:"2,keyasint,omitempty"`
	Reason string `cbor:"3,keyasint,omitempty"`
}

// holdLastPoints holds the points that have the most of what the cluster loses in this entry: the last complete one,
// the last one, and the open one, which may have uploaded the records already.
func (d *draft) holdLastPoints(reason string, at int64) {
	if d.s.backups == nil || !feature.Enabled(feature.HeldPoints, d.s.cluster.Level) {
		return
	}
	b := d.s.Backups()
	b.hold(HeldPoint{b.Complete.ID, at, reason}, HeldPoint{b.Last.ID, at, reason}, HeldPoint{b.Open.ID, at, reason})
	d.putBackups(b)
}

// earlierComplete returns the point that replaces Backups.Complete, or zero. While a range is unavailable, no new point
// is complete, and that one may have its only copy.
func (s *State) earlierComplete(gone map[uint64]bool) (last Point) {
	if !feature.Enabled(feature.HeldPoints, s.cluster.Level) {
		return last
	}
	b := s.Backups()
	for _, p := range b.Points {
		if !gone[p.ID] && p.Stale == 0 && last.At <= p.At && p.At <= b.Complete.At {
			last = p
		}
	}
	return last
}

// hold adds to Held, and removes the points that are neither kept nor open. Of two holds of a point, the later stays.
func (b *Backups) hold(more ...HeldPoint) {
	latest := map[uint64]HeldPoint{}
	for _, h := range slices.Concat(b.Held, more) {
		if old, held := latest[h.ID]; h.ID != 0 && (!held || h.Since > old.Since) {
			latest[h.ID] = h
		}
	}
	b.Held = nil
	for _, p := range append(slices.Clip(b.Points), b.Open) {
		if h, held := latest[p.ID]; held {
			b.Held = append(b.Held, h)
		}
	}
}

// keepPoints protects the store from a recovery of the metadata. Lost entries may have finished the open point, so it
// is forgotten instead of abandoned: if the store has it, it waits for a claim like the later ones.
func (r recovering) keepPoints() {
	if b := r.s.Backups(); b.Open.ID != 0 {
		b.Open, b.HoldsCompaction = Point{}, false
		r.putBackups(b)
	}
	r.holdLastPoints("the metadata was recovered", r.from.At)
}
