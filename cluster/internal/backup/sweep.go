package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// How points are thinned: all are kept for allFor, one for each hour for hourlyFor, and then one for each day.
const (
	allFor, hourlyFor = 2 * time.Hour, 48 * time.Hour
	// maxRecent limits the points that are kept only because they are recent, and maxFinal the last points of deleted
	// topics. Beyond them, the oldest are thinned like other points.
	maxRecent, maxFinal = 120, 1000
	// MaxKeep keeps the number of points below fsm.MaxPoints.
	MaxKeep = 400 * 24 * time.Hour
	// crowded is the number of new points after which a sweep does not wait for its time.
	crowded = 200
)

// expired returns the points that are no longer kept. The last point and the last complete one never expire.
func expired(b fsm.Backups, now time.Time, keep time.Duration) (out []fsm.Point) {
	type period struct {
		length time.Duration
		number int64
	}
	points := slices.SortedStableFunc(slices.Values(b.Points), func(a, b fsm.Point) int { return cmp.Compare(a.At, b.At) })
	complete, _ := b.LastComplete()
	finals, covered := 0, map[period]bool{}
	for _, p := range points {
		finals += min(len(p.Deleted), 1)
	}
	for i, p := range points {
		age := now.Sub(time.UnixMilli(p.At))
		in := period{length: time.Hour}
		if age > hourlyFor {
			in.length = 24 * time.Hour
		}
		in.number = p.At / in.length.Milliseconds()
		first := age <= keep && p.Stale == 0 && !covered[in]
		covered[in] = covered[in] || first
		recent := age <= min(allFor, keep) && len(points)-i <= maxRecent
		final := len(p.Deleted) > 0 && age <= keep && finals <= maxFinal
		finals -= min(len(p.Deleted), 1)
		if !first && !recent && !final && p.ID != complete.ID && p.ID != b.Last.ID {
			out = append(out, p)
		}
	}
	return out
}

// tidy runs after each point. It looks for points of a copy of this cluster, and sweeps if that is due.
func (s *scheduler) tidy(ctx context.Context) {
	st := s.Machine.State()
	b, restore := st.Backups(), st.Restore()
	keys, err := archive.ListPoints(ctx, s.store, s.cluster())
	if err == nil {
		err = checkOwner(b, keys)
	}
	// A new Raft leader may belong to a copy. It gives the original time to write a point that shows this.
	settled := time.Since(s.leading) >= 3*s.Interval
	sweeps := time.Since(s.swept) >= min(time.Hour, s.Keep/4) || b.Stuck != "" || len(b.Points)%crowded == 0
	if err == nil && (!settled || !sweeps || restore.Running() && restore.Step < fsm.RestoreOwning) {
		return
	}
	if err == nil {
		err, s.swept = s.sweep(ctx, st, keys), time.Now()
	}
	stuck := ""
	if err != nil {
		stuck = fsm.Clip(err.Error())
		s.Log.Warn("expired backups are not deleted", "error", err)
	}
	if stuck != s.Machine.State().Backups().Stuck {
		_, _ = s.Propose(ctx, &fsm.UpdatePoints{Stuck: stuck}) // or after the next point
	}
}

// foreign returns the points in the store that the metadata does not know.
func foreign(b fsm.Backups, keys []archive.PointKey) []archive.PointKey {
	return slices.DeleteFunc(slices.Clone(keys), func(k archive.PointKey) bool {
		return b.Has(k.ID) || k.ID == b.Open.ID || slices.Contains(b.Abandoned, k.ID)
	})
}

func checkOwner(b fsm.Backups, keys []archive.PointKey) error {
	if others := foreign(b, keys); len(others) > 0 {
		return fmt.Errorf("the store has points with this cluster's id that it did not write, such as %s. Stop any copy of "+
			"this cluster, then run vtopctl store claim", others[len(others)-1].Name())
	}
	return nil
}

// sweep deletes the expired points, and then every dead object. An object is dead if no kept point refers to it, and
// it was ordered before the last point began. No later point can refer to it, so a sweep may be delayed for any time.
func (s *scheduler) sweep(ctx context.Context, st *fsm.State, keys []archive.PointKey) error {
	b := st.Backups()
	clock, err := s.Clock.Expiry()
	if err != nil {
		return err
	}
	gone := map[uint64]bool{}
	for _, p := range expired(b, clock.Now, s.Keep) {
		gone[p.ID] = true
	}
	live, err := s.referenced(ctx, b, gone)
	if err != nil {
		return err
	}
	for seg := range st.TieredSegments() { // the last point has them too, unless it is partial
		live[archive.TieredKey(s.cluster(), seg)] = true
	}
	for _, key := range keys {
		if gone[key.ID] || slices.Contains(b.Abandoned, key.ID) && !b.Has(key.ID) {
			if err := s.store.Delete(ctx, key.String()); err != nil {
				return err
			}
		}
	}
	if len(gone) > 0 {
		if _, err := s.Propose(ctx, &fsm.UpdatePoints{Forget: slices.Sorted(maps.Keys(gone)), Stuck: b.Stuck}); err != nil {
			return err
		}
	}
	s.Log.Debug("deleted expired backups", "points", len(gone))
	return s.deleteDead(ctx, b, keys, live, clock.Now)
}

// deleteDead deletes the objects that neither the kept points nor the held ones refer to.
func (s *scheduler) deleteDead(ctx context.Context, b fsm.Backups, keys []archive.PointKey, live map[string]bool,
	now time.Time) error {
	held, err := s.heldPoints(ctx, now)
	if err != nil {
		return err
	}
	for hold, p := range held {
		keys = append(keys, hold.Point)
		for key := range p.Objects() {
			live[key] = true
		}
	}
	sizes, err := archive.Sizes(ctx, s.store, s.cluster())
	if err != nil {
		return err
	}
	var dead []string
	for name := range sizes {
		if key, ok := archive.ParseObjectKey(name); ok && key.Index <= b.Last.Index && !live[name] {
			dead = append(dead, name)
		}
	}
	return cmp.Or(forEach(ctx, dead, s.store.Delete), s.forgetPurges(ctx, keys))
}

// referenced returns the keys of all objects of the kept points. It adds to gone those that an operator has deleted.
func (s *scheduler) referenced(ctx context.Context, b fsm.Backups, gone map[uint64]bool) (map[string]bool, error) {
	live := map[string]bool{}
	for _, kept := range b.Points {
		if gone[kept.ID] {
			continue
		}
		p, err := archive.ReadPoint(ctx, s.store, archive.KeyOf(s.cluster(), kept))
		if errors.Is(err, objstore.ErrNotFound) && kept.ID != b.Last.ID {
			s.Log.Warn("a point is missing from the store", "error", err)
			gone[kept.ID] = true
			continue
		} else if err != nil {
			return nil, err
		}
		for key := range p.Objects() {
			live[key] = true
		}
	}
	return live, nil
}

// Claim makes all points with this cluster's id its own, so that they expire like the others. It returns their number.
// If the store has none of the cluster's points, it forgets them.
func (s *Service) Claim(ctx context.Context) (int, error) {
	if s.store == nil {
		return 0, ErrNoStore
	}
	before := s.Machine.State().Backups()
	keys, err := archive.ListPoints(ctx, s.store, s.cluster())
	if err = cmp.Or(err, s.CatchUp(ctx)); err != nil {
		return 0, err
	}
	cmd := new(fsm.UpdatePoints)
	if hasVanished(before, keys) {
		for _, p := range before.Points {
			cmd.Forget = append(cmd.Forget, p.ID)
		}
	}
	for _, key := range foreign(s.Machine.State().Backups(), keys) {
		p, err := archive.ReadPoint(ctx, s.store, key)
		if err != nil {
			return 0, err
		}
		cmd.Claim = append(cmd.Claim, p.Point)
	}
	_, err = s.Propose(ctx, cmd)
	return len(cmd.Claim), err
}
