package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/parallel"
)

const (
	deletesInFlight = 32
	// maxFailedDeletes end a sweep. Fewer don't, so that one locked object does not keep all others.
	maxFailedDeletes = 100
)

// dead is the one rule that deletes segments and slices. referenced has the objects of the kept points and of the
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

// sweep deletes the expired points, and then every dead object.
type sweep struct {
	*Config
	// st has no open point. points are those that the store has listed after st, and all are the cluster's own.
	st     *fsm.State
	points []archive.PointKey
}

func (s sweep) run(ctx context.Context) error {
	clock, err := s.Clock.Expiry()
	if err != nil {
		return err
	}
	gone := s.expiredIn(s.st, clock.Now)
	referenced, err := s.referenced(ctx, gone)
	if err == nil {
		err = s.deletePoints(ctx, gone)
	}
	if err != nil {
		return err
	}
	purges, err := archive.ListPurges(ctx, s.Store, s.cluster())
	if err == nil {
		err = s.addBorrowed(ctx, referenced)
	}
	if err != nil {
		return err
	}
	deleted, err := deleteWhere(ctx, s.Store, archive.SegmentsFolder(s.cluster()),
		func(name string) bool { return dead(s.st, referenced, purges, name) })
	if len(gone)+deleted.Objects > 0 && err == nil {
		s.Log.Info("deleted expired backups", "points", len(gone), "objects", deleted.Objects, "bytes", deleted.Bytes)
	}
	return cmp.Or(err, s.forgetPurges(ctx), s.deleteOldProbes(ctx, clock.Now))
}

// addBorrowed adds the tiers, and what a running restore may add to them. A restore can have begun from a point just
// before that expired or was purged. A later one finds its point or topic gone.
func (s sweep) addBorrowed(ctx context.Context, referenced archive.Inventory) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	now := s.Machine.State()
	addTiered(referenced, s.cluster(), s.st.TieredSegments())
	addTiered(referenced, s.cluster(), now.TieredSegments())
	r := now.Restore()
	if !r.Running() || r.Source != s.cluster() || !now.Backups().Keeps(r.Point.ID) {
		return nil // such a restore cannot borrow from the cluster's folder
	}
	p, err := archive.ReadUnpurged(ctx, s.Store, archive.KeyOf(r.Source, r.Point))
	if err == nil {
		addTiered(referenced, p.Cluster, p.Tiered())
	}
	return err
}

// deletePoints lets points expire, and then deletes them and all other points that are not kept.
func (s sweep) deletePoints(ctx context.Context, gone []uint64) error {
	b := s.st.Backups()
	if len(gone) > 0 {
		if err := s.propose(ctx, &fsm.UpdatePoints{Expire: gone, Stuck: b.Stuck}); err != nil {
			return err
		}
	}
	discarded := setOf(gone, b.Expired, b.Abandoned)
	_, err := deleteWhere(ctx, s.Store, archive.PointsFolder(s.cluster()), func(name string) bool {
		key, ours := archive.ParsePointKey(name)
		return ours && discarded[key.ID]
	})
	for _, deleted := range [][]uint64{gone, b.Expired} {
		if err == nil && len(deleted) > 0 {
			err = s.propose(ctx, &fsm.UpdatePoints{Forget: deleted, Stuck: b.Stuck})
		}
	}
	return err
}

// referenced returns all objects of the kept points. It fails if one of those cannot be read.
func (s sweep) referenced(ctx context.Context, gone []uint64) (archive.Inventory, error) {
	objects := archive.Inventory{}
	for _, kept := range s.st.Backups().Points {
		if slices.Contains(gone, kept.ID) {
			continue
		}
		p, err := archive.ReadPoint(ctx, s.Store, archive.KeyOf(s.cluster(), kept))
		if archive.Lost(err) {
			return nil, fmt.Errorf("%w: %w. Put the point back, or delete it and run vtopctl store claim", errMissing, err)
		} else if err != nil {
			return nil, err
		}
		for key, o := range p.Objects() {
			objects.Add(objstore.Entry{Key: key, Size: o.Size})
		}
		addTiered(objects, p.Cluster, p.Tiered())
	}
	return objects, nil
}

// forgetPurges deletes the purges that apply to no point in the store.
func (s sweep) forgetPurges(ctx context.Context) error {
	_, err := deleteWhere(ctx, s.Store, archive.PurgesFolder(s.cluster()), func(name string) bool {
		purge, ours := archive.ParsePurge(name)
		return ours && purge.Index <= s.st.Index() &&
			!slices.ContainsFunc(s.points, func(k archive.PointKey) bool { return k.Index <= purge.Index })
	})
	return err
}

// Deleted counts objects.
type Deleted struct {
	Objects int
	Bytes   int64
}

// deleteWhere lists a folder, and then deletes the objects that match.
func deleteWhere(ctx context.Context, store objstore.Store, folder string,
	match func(key string) bool) (total Deleted, failure error) {
	var keys []string
	if err := store.List(ctx, folder, func(e objstore.Entry) {
		if match(e.Key) {
			keys, total = append(keys, e.Key), Deleted{total.Objects + 1, total.Bytes + e.Size}
		}
	}); err != nil {
		return total, err
	}
	var mu sync.Mutex
	failures := 0
	err := parallel.Each(ctx, keys, deletesInFlight, func(ctx context.Context, key string) error {
		err := store.Delete(ctx, key)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failure, failures = cmp.Or(failure, err), failures+1
		}
		if failures < maxFailedDeletes {
			return nil
		}
		return failure
	})
	return total, cmp.Or(failure, err)
}
