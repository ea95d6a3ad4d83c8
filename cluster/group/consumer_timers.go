package group

import (
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// touch restarts a member's session.
func (g *consumerGroup) touch(v view, m *consumerMember) {
	if m.classic == nil {
		m.session, _ = g.times(v)
	}
	m.expires = v.now.Add(m.session)
	g.wakeBy(m.expires)
}

// tick removes members whose session has expired, and members that have not revoked or rejoined in time. It also
// checks whether the topics have changed.
func (g *consumerGroup) tick(v view) *fsm.GroupItem {
	changed := g.refresh(v.state) || g.outdated
	g.next = time.Time{}
	for _, m := range g.sorted() {
		late := len(m.revoking) > 0 && !v.now.Before(m.revokeBy) || m.classic != nil && due(m.classic.dueBy, v.now)
		if late || !v.now.Before(m.expires) {
			g.take(m)
			changed = true
			continue
		}
		g.wakeBy(m.expires)
		if m.classic != nil {
			g.wakeBy(m.classic.dueBy)
		}
		if len(m.revoking) > 0 {
			g.wakeBy(m.revokeBy)
		}
	}
	if changed {
		g.regroup()
	}
	return g.item()
}

// rearm restarts all timers, because no heartbeats could be received for a while.
func (g *consumerGroup) rearm(v view) {
	for _, m := range g.members {
		g.touch(v, m)
		if m.classic != nil {
			m.classic.dueBy = time.Time{} // its next heartbeat starts it again
		}
		if len(m.revoking) > 0 {
			m.revokeBy = v.now.Add(m.rebalance)
			g.wakeBy(m.revokeBy)
		}
	}
}
