package group

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Conversion of a group with members from one protocol to the other. Each conversion is stored as one item, so the
// next coordinator finds the complete group in one of the two forms.

// upgrade returns a consumer group with the members of a classic group, which it does not change. Each member holds
// every range that it may be reading, so none of them is given to another member before it is released.
func upgrade(v view, old *classicGroup) (*consumerGroup, error) {
	g := newConsumerGroup(old.id, old.generation, old.limits)
	g.outdated = true
	for _, id := range old.gone {
		g.gone[id] = true
	}
	reports := map[*consumerMember]classicSubscription{}
	for _, c := range old.sorted() {
		if c.unnamed { // it has no ranges, and will join again as a new member
			continue
		}
		m, report, err := upgradeMember(v, old, c)
		if err == nil {
			err = g.admits(m)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: classic group %q cannot be converted while it has member %q: %w",
				ErrNotConsumerGroup, old.id, c.id, err)
		}
		m.topics, reports[m] = g.lookup(m, v.state), report
		g.put(m)
	}
	// In a cooperative rebalance, a range is assigned to no member while its last owner revokes it. If several members
	// reported it, the newest report counts.
	members := g.sorted()
	slices.SortStableFunc(members, func(a, b *consumerMember) int {
		return cmp.Compare(reports[b].generation, reports[a].generation)
	})
	for _, m := range members {
		m.revoking = reports[m].owned.where(func(r vtop.Range) bool { return g.holders[r] == "" })
		g.grant(m, m.revoking, old.assigned)
	}
	g.rearm(v)
	return g, nil
}

func upgradeMember(v view, old *classicGroup, c *classicMember) (*consumerMember, classicSubscription, error) {
	sees := c.viewer.visibilityAt(c.clientHost, v.state)
	report, err := decodeSubscription(v.state, sees, old.protocolType, c.protocols)
	if err != nil {
		return nil, report, err
	}
	assigned, plain := decodeAssignment(v.state, sees, old.protocol, c.assignment)
	if !plain {
		return nil, report, fmt.Errorf("its assignment has data that only the assignor %q can produce", old.protocol)
	}
	m := &consumerMember{
		client: c.client, classic: &bridged{protocols: c.protocols},
		epoch: old.generation, previous: old.assigned, target: assigned, assigned: assigned, since: map[vtop.Range]int32{},
	}
	for _, r := range assigned {
		m.since[r] = old.assigned
	}
	m.subscription, err = newConsumerSubscription(report.topics, "")
	return m, report, err
}

// downgrade returns a classic group with the members of a consumer group, or nil if it is too early for that. All
// members must be classic, and must have received their targets: a classic group has only one generation, and does not
// record which ranges are being revoked. The new group starts with a rebalance, in which its leader takes over.
func downgrade(v view, old *consumerGroup, newID func(string) string) *classicGroup {
	for _, m := range old.members {
		if m.classic == nil || !m.classic.synced || !old.settled(m) {
			return nil
		}
	}
	var members []*fsm.GroupMember
	for _, m := range old.sorted() {
		c := classicMember{client: m.client, protocols: m.classic.protocols,
			assignment: encodeAssignment(v.state, m.assigned)}
		stored := c.store()
		members = append(members, &stored)
	}
	// A generation without assignments makes the members join again, also after a change of coordinator.
	header := fsm.GroupHeader{Epoch: old.epoch + 1, AssignmentEpoch: old.newest(), ProtocolType: consumerProtocol}
	g := loadClassicGroup(&fsm.Group{ID: old.id, GroupHeader: header}, slices.Values(members), v.now, old.limits, newID)
	g.protocol, g.membersDirty = g.choose(), true
	for id := range old.gone {
		g.gone = append(g.gone, id)
	}
	for _, m := range g.members {
		m.dirty = true
	}
	return g
}

// upgradeLocked handles a heartbeat of the consumer protocol to a classic group. The group is converted only if the
// heartbeat succeeds. Classic members that wait for a generation or an assignment are then asked to join again.
func (g *group) upgradeLocked(v view, h *ConsumerHeartbeat) (ConsumerAnswer, error) {
	if h.Epoch != consumerJoins {
		return ConsumerAnswer{}, fmt.Errorf("%w: group %q uses the classic protocol: join again", ErrUnknownMember, g.id)
	}
	old := g.classic
	next, err := upgrade(v, old)
	if err != nil {
		return ConsumerAnswer{}, err
	}
	a, item, err := next.heartbeat(v, h)
	if err != nil {
		return ConsumerAnswer{}, err
	}
	for _, m := range old.members {
		old.refuse(m, ErrRebalance)
	}
	g.classic, g.consumer = nil, next
	g.performLocked(effects{item: item, answers: old.answers})
	return a, nil
}

// downgradeLocked converts a consumer group if it is ready for that. Call it after the heartbeat of a classic member.
func (g *group) downgradeLocked(v view) {
	if next := downgrade(v, g.consumer, newMemberID); next != nil {
		g.classic, g.consumer = next, nil
		g.performLocked(next.finish())
	}
}
