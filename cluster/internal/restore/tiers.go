package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/topicconfig"
)

// Tiered segments are not downloaded. The restored ranges borrow their objects, until package tiering has copied them.

// lendersOf returns the lenders that a tiered segment of a point gets. from is the URL of the point's store, and own
// that of the restoring cluster's.
func lendersOf(cluster vtop.ClusterID, seg *fsm.TieredSegment, from, own string) []fsm.Lender {
	lenders := append([]fsm.Lender{{Cluster: cluster, Topic: seg.Range.Topic, Index: seg.Index}}, seg.Lenders...)
	for i := range lenders {
		l := &lenders[i]
		if l.Store == "" {
			l.Store = from
		}
		if l.Store == own {
			l.Store = ""
		}
	}
	return lenders
}

// lastTiered returns the tiered segment that a range of a point ends with, or nil if it ends otherwise.
func lastTiered(id vtop.Range, r *archive.Range) *fsm.TieredSegment {
	if n := len(r.Tier); n > 0 && r.Tier[n-1].End == r.End() {
		return &fsm.TieredSegment{Range: id, StoredSegment: r.Tier[n-1]}
	}
	return nil
}

// producersAfter returns the producer state at the end of a tiered segment of a cluster, whose point is in store.
func (s *Service) producersAfter(ctx context.Context, store objstore.Store, cluster vtop.ClusterID,
	seg *fsm.TieredSegment) (_ []byte, err error) {
	for _, place := range archive.Places(cluster, seg) {
		at := store
		if place.Store != "" {
			if at, err = s.open(place.Store); err != nil {
				return nil, err
			}
		}
		var h archive.Header
		if h, err = archive.ReadHeader(ctx, at, place.Key, archive.ObjectOf(&seg.StoredSegment)); err == nil {
			return h.Manifest.Producers, nil
		} else if !errors.Is(err, objstore.ErrNotFound) {
			break
		}
	}
	return nil, err
}

// planTiers says what the restored topics borrow.
func (p *planner) planTiers() error {
	var bytes int64
	for i, t := range p.topics {
		for _, r := range t.Ranges {
			p.out.Topics[i].TieredBytes += r.TierSums().Bytes
			if slices.ContainsFunc(r.Tier, func(seg fsm.StoredSegment) bool { return len(seg.Lenders) == limits.Lenders }) {
				return refusef("%s was restored %d times without copying its tiered records: restore a point of an earlier "+
					"cluster", t.Name, limits.Lenders)
			}
		}
		bytes += p.out.Topics[i].TieredBytes
	}
	switch size := humanize.IBytes(uint64(bytes)); {
	case bytes == 0, p.point.Cluster == p.st.Cluster().ID && p.out.Store == p.URL:
	case p.Store == nil:
		p.notef("%s of tiered records stay in the backup, because the nodes have no --store to copy them to: keep it", size)
	default:
		p.notef("%s of tiered records are read from the backup until they are copied: keep it until vtopctl backup "+
			"safe-to-delete agrees", size)
	}
	return nil
}

// checkTierSettings compares the settings that a topic with tiered records had with those that it gets.
func checkTierSettings(then, now map[string]string) error {
	switch {
	case topicconfig.ParseTiering(now).Drop && !topicconfig.ParseTiering(then).Drop:
		return fmt.Errorf("%s=true without %s=true would delete them", topicconfig.RemoteDeleteOnDisable,
			topicconfig.RemoteStorageEnable)
	case topicconfig.Parse(now).Compact && !topicconfig.Parse(then).Compact:
		return fmt.Errorf("its %s would have compact", topicconfig.CleanupPolicy)
	}
	return nil
}

// checkTiered notes the first lost object of a topic. That does not stop the restore, because no other point has it;
// unless a range ends with it.
func (p *planner) checkTiered(ctx context.Context, stored *archive.Listing, t *archive.Topic) error {
	noted := false
	for i, r := range t.Ranges {
		for _, seg := range r.Tier {
			places := archive.Places(p.point.Cluster,
				&fsm.TieredSegment{Range: vtop.Range{Topic: t.ID, Index: int32(i)}, StoredSegment: seg})
			elsewhere := slices.ContainsFunc(places, func(at archive.Place) bool { return at.Store != "" })
			switch err := stored.Check(ctx, places, seg.Size); {
			case err == nil:
			case !archive.Lost(err):
				return err
			case seg.End == r.End() && !elsewhere:
				return refusef("%s/%d cannot continue without the state of its producers, which is in its newest object: %w. "+
					"Put that back, or restore the other topics with --topic", t.Name, i, err)
			case !noted:
				noted = true
				p.notef("the tiered offsets %d to %d of %s/%d may be unreadable: %v", seg.Base, seg.End-1, t.Name, i, err)
			}
		}
	}
	return nil
}
