package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Thinning assumes that a later point has the records of an earlier one. After a loss that is false, so the last points
// before it are held: they stay for all of --backup-keep, counted from the loss.

// Holds are the held points of a state, by their ids.
type Holds map[uint64]fsm.HeldPoint

// holdsOf returns the held points. The state lists them only from a feature level on. For earlier recoveries, they
// follow from the times, as long as the state has those.
func holdsOf(st *fsm.State) Holds {
	b, holds := st.Backups(), Holds{}
	for _, h := range b.Held {
		holds[h.ID] = h
	}
	losses := map[int64]string{}
	for r := range st.Ranges() {
		for _, lost := range r.LostOffsets {
			losses[lost.At] = "a range was recovered"
		}
	}
	for _, r := range st.Recoveries() {
		losses[r.At] = "the metadata was recovered"
	}
	points := byTime(b.Points)
	for at, reason := range losses {
		n, _ := slices.BinarySearchFunc(points, at, func(p fsm.Point, at int64) int { return cmp.Compare(p.At, at) })
		for _, p := range lastOf(points[:n]) {
			if at > holds[p.ID].Since {
				holds[p.ID] = fsm.HeldPoint{ID: p.ID, Since: at, Reason: reason}
			}
		}
	}
	return holds
}

func byTime(points []fsm.Point) []fsm.Point {
	return slices.SortedStableFunc(slices.Values(points), func(a, b fsm.Point) int { return cmp.Compare(a.At, b.At) })
}

func lastOf(points []fsm.Point) []fsm.Point {
	return archive.LastOf(points, func(p fsm.Point) bool { return p.Stale > 0 })
}

// until returns when the hold of a point ends, or the zero time if it has none.
func (h Holds) until(p fsm.Point, keep time.Duration) time.Time {
	hold, held := h[p.ID]
	if !held {
		return time.Time{}
	}
	return time.UnixMilli(max(hold.Since, p.At)).Add(keep).UTC()
}

// Describe returns points of the cluster as operators see them.
func (s *Config) Describe(holds Holds, points ...fsm.Point) []adminapi.Point {
	out := make([]adminapi.Point, len(points))
	for i, p := range points {
		out[i] = archive.Describe(s.Cluster(), p)
		if until := holds.until(p, s.Keep); until.After(s.Clock.Now()) {
			out[i].Hold = &adminapi.PointHold{Since: time.UnixMilli(holds[p.ID].Since).UTC(), Until: until,
				Reason: holds[p.ID].Reason}
		}
	}
	return out
}

// LastHeld returns the last and the last complete point before each loss, the latest loss first.
func (s *Config) LastHeld(st *fsm.State) (points []adminapi.Point) {
	holds, byLoss := holdsOf(st), map[int64][]fsm.Point{}
	for _, p := range byTime(st.Backups().Points) {
		if holds.until(p, s.Keep).After(s.Clock.Now()) {
			byLoss[holds[p.ID].Since] = append(byLoss[holds[p.ID].Since], p)
		}
	}
	for _, held := range byLoss {
		for _, history := range histories(held) {
			points = append(points, s.Describe(holds, lastOf(history)...)...)
		}
	}
	slices.SortFunc(points, func(a, b adminapi.Point) int {
		return cmp.Or(b.Hold.Since.Compare(a.Hold.Since), b.Time.Compare(a.Time))
	})
	return points
}

// maxHistories limits the histories of one claim that are named. Copies that run side by side look like many.
const maxHistories = 8

// histories returns the latest parts of archive.Histories.
func histories(points []fsm.Point) [][]fsm.Point {
	parts := archive.Histories(points, func(p fsm.Point) uint64 { return p.Index })
	return parts[:min(len(parts), maxHistories)]
}

// holdIfShorter holds the last points if a new one lacks records of theirs that may never return.
func (a *attempt) holdIfShorter(ctx context.Context, p *archive.Point) error {
	st := a.Machine.State()
	b := st.Backups()
	reason := whyShorter(a.stock.last, maps.Collect(p.Ranges()), slices.Contains(b.Final, b.Last.ID))
	held := slices.ContainsFunc(b.Held, func(h fsm.HeldPoint) bool { return h.ID == b.Last.ID })
	if reason == "" || reason == unnoticedLoss && held || !feature.Enabled(feature.HeldPoints, st.Cluster().Level) {
		return nil
	}
	return a.Commit(ctx, &fsm.UpdatePoints{Stuck: b.Stuck, Hold: []fsm.HeldPoint{
		{ID: b.Last.ID, Since: p.At, Reason: reason}, {ID: b.Complete.ID, Since: p.At, Reason: reason},
	}})
}

// whyShorter compares the ranges of the last point with those of the next. A final point stays anyway, so the next may
// lack its topics.
func whyShorter(last, next map[vtop.Range]*archive.Range, final bool) (reason string) {
	for id, old := range last {
		switch r := next[id]; {
		case r == nil && !final && old.End() > old.Start():
			return "a topic was deleted"
		case r != nil && r.Stale != "" && r.End() < old.End():
			reason = "a range became unreadable"
		case r != nil && wentBack(old, r):
			reason = cmp.Or(reason, unnoticedLoss)
		}
	}
	return reason
}

// unnoticedLoss is the reason for a hold that no recovery explains. The floor lags, so a range whose replicas return to
// an older state can serve as if it had lost nothing.
const unnoticedLoss = "a range lost records"

// wentBack reports whether a range ends before an older copy of it, or has another record where that ends.
func wentBack(old, r *archive.Range) bool {
	last := old.End() - 1
	if last < max(old.Start(), r.Start()) {
		return false
	}
	was, knew := old.Epochs.At(last)
	is, knows := r.Epochs.At(last)
	return r.End() <= last || knew && knows && was != is
}
