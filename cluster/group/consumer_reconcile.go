package group

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// reconcile moves a member one step towards its target. owned are the ranges that the member reports to have. nil
// means that it did not report any, so it may still have all of them.
//
//  1. The member must revoke the ranges that are not in its target. It stays in its epoch and holds these
//     ranges until it reports that it has given them up.
//  2. Then it enters the newest epoch, and gets the free ranges of its target.
//  3. It gets the other ranges of its target in the same epoch, as soon as other members release them.
//
// So a range is never assigned to two members, not even while it moves.
func (g *consumerGroup) reconcile(v view, m *consumerMember, owned []vtop.Range) {
	if len(m.revoking) > 0 {
		if consumerOwns(owned, m.revoking) {
			return
		}
		g.release(m, m.revoking)
		m.revoking = nil
		g.dirty[m.id] = true
	}
	if lost := m.assigned.minus(m.target); len(lost) > 0 {
		m.assigned = m.assigned.and(m.target)
		g.dirty[m.id] = true
		if consumerOwns(owned, lost) {
			m.revoking = lost
			m.revokeBy = v.now.Add(m.rebalance)
			g.wakeBy(m.revokeBy)
			return
		}
		g.release(m, lost)
	}
	if m.epoch != g.newest() {
		m.epoch = g.newest()
		g.dirty[m.id] = true
	}
	free := m.target.minus(m.assigned).where(func(r vtop.Range) bool { return g.holders[r] == "" })
	if len(free) > 0 {
		g.grant(m, free, m.epoch)
		m.assigned = m.assigned.or(free)
		g.dirty[m.id] = true
	}
}

// consumerOwns reports whether a member that reported owned may still have one of the ranges.
func consumerOwns(owned []vtop.Range, ranges rangeSet) bool {
	return owned == nil || slices.ContainsFunc(owned, ranges.has)
}
