package group

import (
	"fmt"
	"maps"
	"time"
)

// replace lets a new process of a static member take over its place under a new member id (KIP-345). If the group
// is stable and the new process changes neither its protocol nor the member's topics, there is no rebalance: the
// new process gets the old assignment.
func (g *classicGroup) replace(now time.Time, t ticket, r *Join, old *classicMember) error {
	if err := g.fits(r, old); err != nil {
		return err
	}
	g.admitted++
	m := &classicMember{
		client: client{id: g.newID(old.instance), instance: old.instance}, order: old.order, assignment: old.assignment,
		protocols: old.protocols, owesSync: old.owesSync, dirty: true,
	}
	led := g.leader == old.id
	g.remove(old, fmt.Errorf("%w: another process of %q joined", ErrFencedInstance, old.instance))
	g.add(m)
	g.update(m, r)
	if led {
		g.leader = m.id
	}
	if g.state == classicStable && g.choose() == g.protocol && !g.changesTopics(old, m) {
		g.touch(m, now)
		g.membersDirty = true
		g.reply(t, g.resumed(m, led, old.id, r.SkipsAssignment))
		return nil
	}
	g.await(now, t, m)
	g.rebalance(now)
	return nil
}

// changesTopics reports whether a consumer subscribes to other topics than the one that it replaces.
func (g *classicGroup) changesTopics(old, m *classicMember) bool {
	before, after := map[string]bool{}, map[string]bool{}
	return g.protocolType == consumerProtocol && old.noteTopics(before) && m.noteTopics(after) &&
		!maps.Equal(before, after)
}

// resumed is the answer to a new process that took the place of a static member. If it is the leader, it must not
// assign ranges, because the other members are not waiting for an assignment. A client that does not support
// SkipAssignment gets another member's id as the leader, so it sends no assignment.
func (g *classicGroup) resumed(m *classicMember, led bool, oldID string, skips bool) Joined {
	j := g.joined(m)
	switch {
	case led && skips:
		j.SkipAssignment = true
	case led:
		j.Leader, j.Members = oldID, nil
	}
	return j
}
