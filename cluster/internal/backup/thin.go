package backup

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// How points are thinned: all are kept for allFor, one for each hour for hourlyFor, and then one for each day.
const (
	allFor, hourlyFor = 2 * time.Hour, 48 * time.Hour
	// maxRecent limits the points that are kept only because they are recent.
	maxRecent = 120
)

// expiredIn returns the expired points of a state, except that of a running restore.
func (c *Config) expiredIn(st *fsm.State, now time.Time) []uint64 {
	return slices.DeleteFunc(expired(st.Backups(), holdsOf(st), now, c.Keep),
		func(id uint64) bool { return st.Restore().Running() && id == st.Restore().Point.ID })
}

// expired returns the ids of the points that are no longer kept. The last one and the last complete one stay. The
// last point of a deleted topic is not thinned, and neither is a held one.
func expired(b fsm.Backups, holds Holds, now time.Time, keep time.Duration) (ids []uint64) {
	type period struct {
		length time.Duration
		number int64
		// Partial points are thinned separately: during a long outage of one range, the others are only in them.
		partial bool
	}
	points := byTime(b.Points)
	covered := map[period]bool{}
	for i, p := range points {
		age := now.Sub(time.UnixMilli(p.At))
		in := period{length: time.Hour, partial: p.Stale > 0}
		if age > hourlyFor {
			in.length = 24 * time.Hour
		}
		in.number = p.At / in.length.Milliseconds()
		first := age <= keep && !covered[in]
		covered[in] = covered[in] || first
		recent := age <= min(allFor, keep) && len(points)-i <= maxRecent
		final := age <= keep && slices.Contains(b.Final, p.ID)
		held := holds.until(p, keep).After(now)
		if !first && !recent && !final && !held && p.ID != b.Complete.ID && p.ID != b.Last.ID {
			ids = append(ids, p.ID)
		}
	}
	return ids
}
