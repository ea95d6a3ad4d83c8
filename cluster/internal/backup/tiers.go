package backup

import (
	"context"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// What backups do for package tiering, and for the objects of tiered segments.

// addTiered adds all places of tiered segments. That includes those with a URL, which may be another name of the store.
func addTiered(objects archive.Inventory, cluster vtop.ClusterID, segments iter.Seq[*fsm.TieredSegment]) {
	for seg := range segments {
		for _, place := range archive.Places(cluster, seg) {
			objects.Add(objstore.Entry{Key: place.Key, Size: seg.Size})
		}
	}
}

// lends reports whether a tiered segment borrows from a topic that is to be purged, or a restore may be about to.
func lends(st *fsm.State, purges map[vtop.TopicID]archive.Purge) bool {
	purged := func(topic vtop.TopicID) bool { return purges[topic].Topic == topic }
	for seg := range st.TieredSegments() {
		if slices.ContainsFunc(seg.Lenders, func(l fsm.Lender) bool { return purged(l.Topic) }) {
			return true
		}
	}
	r := st.Restore()
	return r.Running() && slices.ContainsFunc(r.Topics, func(t fsm.RestoreTopic) bool { return purged(t.From) })
}

// LostObject is the object of a tiered segment that the store does not list. End is the segment's.
type LostObject struct {
	End vtop.Offset
	Err error
}

// findLost does not fail the point, because nothing can replace such an object.
func (s *Service) findLost(p *archive.Point, stored archive.Inventory) {
	lost := map[vtop.Range]LostObject{}
	for seg := range p.Tiered() {
		if err := stored.Check(archive.Places(p.Cluster, seg)[0].Key, seg.Size); err != nil && len(seg.Lenders) == 0 {
			lost[seg.Range] = LostObject{seg.End, err}
		}
	}
	s.lost.Store(&lost)
}

// Lost returns the newest lost object of each range in the last point. Only the Raft leader knows any. The map is shared:
// do not write to it.
func (s *Service) Lost() map[vtop.Range]LostObject {
	if lost := s.lost.Load(); lost != nil && s.Leads() {
		return *lost
	}
	return nil
}

// Disagrees reports whether the store does not have exactly the cluster's points.
func Disagrees(b fsm.Backups) bool { return isDisagreement(b.Stuck) }

// Rewrite writes an object of the last point again, from this node's replica.
func (s *Service) Rewrite(ctx context.Context, id vtop.Range, o archive.Object) error {
	st := s.Machine.State()
	_, err := s.uploader.uploadSegment(ctx, &order{Range: id, Index: st.Index(), Segment: &o, sameKey: true,
		Anchor: archive.KeyOf(s.cluster(), st.Backups().Last).String()})
	return err
}
