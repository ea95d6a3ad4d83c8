// Package idle decides whether a group has been unused for so long that an operator may delete it.
package idle

import (
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// ErrInUse means that a group is not known to have been idle for long enough.
var ErrInUse = errors.New("group may be in use")

// Deletion says how groups are deleted. The zero value deletes every group without members and pending offsets.
type Deletion struct {
	// IdleFor, if positive, keeps the groups that Check refuses.
	IdleFor time.Duration
	DryRun  bool
}

// Since returns when a group was last used: created, joined, left, reset, or given an offset. It returns the zero time
// if the group has members, or if one of these times is unknown.
func Since(st *fsm.State, g *fsm.Group) time.Time {
	if g.Members > 0 || g.EmptySince <= 0 {
		return time.Time{}
	}
	last := max(g.EmptySince, g.CreatedAt, g.UpdatedAt)
	for o := range st.Offsets(g.ID) {
		if o.CommittedAt <= 0 {
			return time.Time{}
		}
		last = max(last, o.CommittedAt)
	}
	return time.UnixMilli(last).UTC()
}

// Check returns ErrInUse unless the state proves that a group has been idle for at least d.
func Check(st *fsm.State, g *fsm.Group, d time.Duration, now time.Time) error {
	switch since := Since(st, g); {
	case g.Members > 0:
		return fmt.Errorf("%w: it has members", ErrInUse)
	case st.HasPendingOffsets(g.ID):
		return fmt.Errorf("%w: an open transaction has offsets for it", ErrInUse)
	case imports.MayGetOffsets(st, g.ID):
		return fmt.Errorf("%w: it waits for its move from the source of an import", ErrInUse)
	case since.IsZero():
		return fmt.Errorf("%w: the time of its last use is unknown", ErrInUse)
	case now.Sub(since) < d:
		return fmt.Errorf("%w: it was last used at %s, less than %s ago", ErrInUse, since.Format(time.RFC3339), d)
	}
	return nil
}
