package group

import (
	"fmt"
	"slices"
	"time"
)

// leave removes members. Each has its own result.
func (g *classicGroup) leave(now time.Time, leavers []Leaver) ([]error, effects) {
	errs := make([]error, len(leavers))
	for i, l := range leavers {
		if _, ok := g.pending[l.MemberID]; ok && l.InstanceID == nil { // it has got its id, but not joined yet
			delete(g.pending, l.MemberID)
			continue
		}
		var m *classicMember
		if m, errs[i] = g.leaver(l); m != nil {
			g.remove(m, fmt.Errorf("%w: it was removed from the group", ErrUnknownMember))
		}
	}
	if slices.Contains(errs, nil) {
		g.missing(now)
	}
	return errs, g.finish()
}

// missing continues after members were removed: the others rebalance, or don't have to wait any longer.
func (g *classicGroup) missing(now time.Time) {
	if g.state != classicEmpty {
		g.rebalance(now)
	}
}

// abandon handles a caller that stopped waiting because its connection was closed. A member that does not know
// its id yet can't return, so it is removed immediately. Others can return until their session expires.
func (g *classicGroup) abandon(now time.Time, t ticket) effects {
	for _, m := range g.members {
		switch t {
		case m.joining:
			m.joining = 0
			g.awaiting--
			if m.unnamed {
				g.remove(m, ErrUnknownMember)
				g.missing(now)
			} else {
				g.touch(m, now)
			}
		case m.syncing:
			m.syncing = 0
			g.touch(m, now)
		default:
			continue
		}
		break
	}
	return g.finish()
}

// tick removes members whose session has expired or that never requested their assignment, and ends joins that
// take too long.
func (g *classicGroup) tick(now time.Time) effects {
	lost := false
	for id, until := range g.pending {
		if !until.After(now) {
			delete(g.pending, id)
			lost = true // the join need not wait for it any longer
		}
	}
	late := !g.syncBy.IsZero() && !g.syncBy.After(now)
	stuck := false
	for _, m := range g.sorted() {
		if due(m.expires, now) || late && m.owesSync {
			stuck = true
			g.remove(m, fmt.Errorf("%w: its session or the time for its next request has expired", ErrUnknownMember))
		}
	}
	if late {
		g.syncBy = time.Time{}
	}
	switch {
	case stuck:
		g.missing(now)
	case lost && g.state == classicJoining:
		g.completeJoin(now, false)
	}
	if g.state == classicJoining && due(g.joinBy, now) {
		g.endJoining(now)
	}
	g.reckon()
	return g.finish()
}

func due(t, now time.Time) bool { return !t.IsZero() && !t.After(now) }

// endJoining is called when the time to join has passed. It waits longer while the first members of a group are
// still arriving.
func (g *classicGroup) endJoining(now time.Time) {
	if g.gathering && g.grown && g.gatherLeft > 0 {
		d := min(g.limits.InitialDelay, g.gatherLeft)
		g.grown, g.gatherLeft, g.joinBy = false, g.gatherLeft-d, now.Add(d)
		return
	}
	g.gathering = false
	g.completeJoin(now, true)
}

// reckon computes when tick must be called next.
func (g *classicGroup) reckon() {
	g.next = time.Time{}
	for _, until := range g.pending {
		g.wakeBy(until)
	}
	for _, m := range g.members {
		g.wakeBy(m.expires)
	}
	g.wakeBy(g.joinBy)
	g.wakeBy(g.syncBy)
}

// rearm restarts all timers, because no heartbeats could be received for a while.
func (g *classicGroup) rearm(now time.Time) {
	for id := range g.pending {
		g.pending[id] = now.Add(g.limits.MinSession)
	}
	for _, m := range g.members {
		switch {
		case m.unnamed && m.joining != 0:
			m.expires = now.Add(g.limits.NewMemberTimeout)
		case m.joining == 0 && m.syncing == 0:
			m.expires = now.Add(m.session)
		}
	}
	if !g.joinBy.IsZero() && !g.gathering {
		g.joinBy = now.Add(g.rebalanceTime())
	}
	if !g.syncBy.IsZero() {
		g.syncBy = now.Add(g.rebalanceTime())
	}
	g.reckon()
}
