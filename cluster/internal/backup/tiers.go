package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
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
	for seg := range st.TieredSegments() {
		if borrowsFrom(seg, purges) {
			return true
		}
	}
	r := st.Restore()
	return r.Running() && slices.ContainsFunc(r.Topics, func(t fsm.RestoreTopic) bool { return has(purges, t.From) })
}

func has(purges map[vtop.TopicID]archive.Purge, topic vtop.TopicID) bool {
	_, purged := purges[topic]
	return purged
}

// borrowsFrom reports whether a segment of a topic that stays has a lender that is purged.
func borrowsFrom(seg *fsm.TieredSegment, purges map[vtop.TopicID]archive.Purge) bool {
	return !has(purges, seg.Range.Topic) &&
		slices.ContainsFunc(seg.Lenders, func(l fsm.Lender) bool { return has(purges, l.Topic) })
}

// checkDeletedBorrowers refuses purges that would take records from a topic that was deleted before it had copied them.
func (s *Service) checkDeletedBorrowers(ctx context.Context, st *fsm.State, keys []archive.PointKey,
	purges map[vtop.TopicID]archive.Purge) error {
	stored := archive.NewListing(s.Store)
	return archive.EachPoint(ctx, s.Store, keys, func(_ archive.PointKey, p *archive.Point, err error) error {
		if errors.Is(err, objstore.ErrNotFound) { // it has expired meanwhile
			return nil
		} else if err != nil {
			return err
		}
		for seg := range p.Tiered() {
			if _, exists := st.Topic(seg.Range.Topic); exists || !borrowsFrom(seg, purges) {
				continue
			}
			if err := stored.Check(ctx, archive.Places(p.Cluster, seg)[:1], seg.Size); archive.Lost(err) {
				return fmt.Errorf("the backups of %s still need its objects: purge that topic first", st.RangeName(seg.Range))
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

// ownTiered names a range with a tiered segment that is only in the cluster's own folder, or returns "".
func ownTiered(st *fsm.State) string {
	for r := range st.Ranges() {
		if r.Tier.Bytes > r.Tier.Borrowed {
			return st.RangeName(r.ID)
		}
	}
	return ""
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

// Lost returns the newest lost object of each range in the last point. Only the Raft leader knows any. The map is
// shared: do not write to it.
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
		Anchor: archive.KeyOf(s.Cluster(), st.Backups().Last).String()})
	return err
}
