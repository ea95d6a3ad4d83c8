package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// dead is the one rule that deletes segments, slices and packs. referenced has the objects of the kept points and of the
// tiers. st has no open point, unless the object is purged. No later point or tier can refer to a dead object, so its
// deletion may be delayed for any time.
func dead(st *fsm.State, referenced archive.Inventory, purges []archive.Purge, name string) bool {
	key, ours := archive.ParseObjectKey(name)
	if !ours || referenced.Has(name) || awaitsPoint(st, key) {
		return false
	}
	_, exists := st.Topic(key.Range.Topic)
	return key.Index <= st.Index() ||
		!exists && slices.ContainsFunc(purges, func(p archive.Purge) bool { return p.Topic == key.Range.Topic })
}

// awaitsPoint reports whether an object is a catalogued segment that was uploaded after the last point began.
func awaitsPoint(st *fsm.State, key archive.ObjectKey) bool {
	if key.Slice || key.Index <= st.Backups().Last.Index {
		return false
	}
	seg, ok := st.Segment(key.Range, key.Base)
	return ok && seg.Root == key.Root
}

// sweep deletes the expired points, and then every dead object. A point that cannot be deleted keeps its objects.
type sweep struct {
	*Config
	// st has no open point. points are those that the store has listed after st, and all are the cluster's own.
	st           *fsm.State
	points       []archive.PointKey
	kept, locked *references
	// listed receives the segments, slices and packs that the store had before the sweep deleted any.
	listed func(archive.Inventory)
}

func (s sweep) run(ctx context.Context) error {
	clock, err := s.Clock.Expiry()
	if err != nil {
		return err
	}
	gone := s.expiredIn(s.st, clock.Now)
	purges, err := archive.ListPurges(ctx, s.Store, s.Cluster())
	if err != nil {
		return err
	}
	referenced, err := s.referenced(ctx, gone, purges)
	if err != nil {
		return err
	}
	points, left, err := s.deletePoints(ctx, gone)
	if err != nil {
		return err
	}
	if err = s.addLocked(ctx, left, purges, referenced); err == nil {
		err = s.addBorrowed(ctx, referenced)
	}
	if err != nil {
		return err
	}
	objects, err := sweepWhere(ctx, observedStore{s.Store, s.listed}, archive.SegmentsFolder(s.Cluster()),
		func(name string) bool { return dead(s.st, referenced, purges, name) })
	if points.Objects+objects.Objects > 0 {
		s.Log.Info("deleted expired backups", "points", points.Objects, "objects", objects.Objects, "bytes", objects.Bytes,
			"points_left", len(left))
	}
	return cmp.Or(points.failure, err, objects.failure, s.forgetPurges(ctx), s.deleteOldProbes(ctx, clock.Now),
		checkLockedPoints(len(left)))
}

// checkLockedPoints warns before the metadata forgets expired points. It would take those for the points of a copy.
func checkLockedPoints(count int) error {
	if count < limits.ExpiredPoints*9/10 {
		return nil
	}
	return fmt.Errorf("the bucket has locked %s, and from %d on nothing is deleted: raise --backup-interval, or shorten "+
		"the lock", phrase.Counted(count, "expired point"), limits.ExpiredPoints)
}

// addBorrowed adds the tiers, and what a running restore may add to them. A restore can have begun from a point just
// before that expired or was purged. A later one finds its point or topic gone.
func (s sweep) addBorrowed(ctx context.Context, referenced archive.Inventory) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	now := s.Machine.State()
	addTiered(referenced, s.Cluster(), s.st.TieredSegments())
	addTiered(referenced, s.Cluster(), now.TieredSegments())
	r := now.Restore()
	if !r.Running() || r.Source != s.Cluster() || !now.Backups().Keeps(r.Point.ID) {
		return nil // such a restore cannot borrow from the cluster's folder
	}
	p, err := archive.ReadUnpurged(ctx, s.Store, archive.KeyOf(r.Source, r.Point))
	if err == nil {
		addTiered(referenced, p.Cluster, p.Tiered())
	}
	return err
}

// deletePoints lets points expire, and then deletes them and all other points that are not kept. It returns those that
// the store may still have.
func (s sweep) deletePoints(ctx context.Context, gone []uint64) (d deletion, left []archive.PointKey, err error) {
	b, job := s.st.Backups(), s.st.Restore()
	if len(gone) > 0 {
		if err := s.Commit(ctx, &fsm.UpdatePoints{Expire: gone, Stuck: b.Stuck}); err != nil {
			return d, nil, err
		}
	}
	discarded, deleted := setOf(gone, b.Expired, b.Abandoned), map[string]bool{}
	if d, err = sweepWhere(ctx, s.Store, archive.PointsFolder(s.Cluster()), func(name string) bool {
		key, ours := archive.ParsePointKey(name)
		deleted[name] = ours && discarded[key.ID] && !(job.Running() && job.Point.ID == key.ID)
		return deleted[name]
	}); err != nil {
		return d, nil, err
	}
	// A deletion has an empty answer, which a proxy can give too. Only a list proves it.
	if left, err = archive.ListPoints(ctx, s.Store, s.Cluster()); err != nil {
		return d, nil, err
	} else if len(left) == 0 && len(b.Points) > len(gone) {
		return d, nil, errOtherStore
	}
	listed := keySet(left)
	for _, name := range d.left {
		key, _ := archive.ParsePointKey(name) // it has matched above
		listed[key], deleted[name] = true, false
	}
	left = nil
	for key := range listed {
		if deleted[key.String()] {
			d.Objects, d.failure = d.Objects-1, cmp.Or(d.failure, stillListed(key.String()))
		}
		if discarded[key.ID] {
			left = append(left, key)
		}
	}
	slices.SortFunc(left, archive.ByTime)
	return d, left, s.forgetPoints(ctx, left, gone, b.Expired)
}

// forgetPoints removes lists of expired points from the metadata, except those that are left.
func (s sweep) forgetPoints(ctx context.Context, left []archive.PointKey, lists ...[]uint64) (err error) {
	stays := map[uint64]bool{}
	for _, key := range left {
		stays[key.ID] = true
	}
	for _, ids := range lists {
		if ids = slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return stays[id] }); err == nil && len(ids) > 0 {
			err = s.Commit(ctx, &fsm.UpdatePoints{Forget: ids, Stuck: s.st.Backups().Stuck})
		}
	}
	return err
}

// referenced returns all objects of the kept points. It fails if one of those cannot be read.
func (s sweep) referenced(ctx context.Context, gone []uint64, purges []archive.Purge) (archive.Inventory, error) {
	var keys []archive.PointKey
	for _, kept := range s.st.Backups().Points {
		if slices.Contains(gone, kept.ID) {
			continue
		}
		keys = append(keys, archive.KeyOf(s.Cluster(), kept))
	}
	listed := keySet(s.points) // the read of any other one reports it as missing
	s.kept.retain(slices.DeleteFunc(slices.Clone(keys), func(k archive.PointKey) bool { return !listed[k] }), purges)
	if s.isSmall(s.kept.weight(), smallPoints) { // so that damage is noticed
		s.kept.retain(nil, purges)
	} else {
		s.kept.forgetLeastRecent()
	}
	objects := archive.Inventory{}
	return objects, s.kept.addObjects(ctx, s.Store, keys, objects, func(err error) error {
		if archive.Lost(err) {
			return fmt.Errorf("%w: %w. Put the point back, or delete it and run vtopctl store claim", errMissing, err)
		}
		return err
	})
}

// addLocked adds the objects of the expired points that the store has refused to delete. A lock defeats thinning, so
// there can be thousands. It fails on a damaged point, as for a kept one: the damage may be only in the answer.
func (s sweep) addLocked(ctx context.Context, points []archive.PointKey, purges []archive.Purge,
	referenced archive.Inventory) error {
	s.locked.retain(points, purges)
	return s.locked.addObjects(ctx, s.Store, points, referenced, func(err error) error {
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		}
		return fmt.Errorf("an expired point can neither be deleted nor be read: %w", err)
	})
}

// forgetPurges deletes the purges that apply to no point in the store.
func (s sweep) forgetPurges(ctx context.Context) error {
	d, err := sweepWhere(ctx, s.Store, archive.PurgesFolder(s.Cluster()), func(name string) bool {
		purge, ours := archive.ParsePurge(name)
		return ours && purge.Index <= s.st.Index() &&
			!slices.ContainsFunc(s.points, func(k archive.PointKey) bool { return k.Index <= purge.Index })
	})
	return cmp.Or(err, d.failure)
}
