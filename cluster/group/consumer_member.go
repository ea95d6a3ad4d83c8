package group

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// heartbeatSender returns the member that sent a heartbeat. If the member joins and is new, it returns nil, or
// the static member that it replaces if that one is away.
func (g *consumerGroup) heartbeatSender(h *ConsumerHeartbeat) (*consumerMember, error) {
	if h.Epoch == consumerJoins {
		return g.joiner(h)
	}
	m, err := g.knownAs(false, h.MemberID, h.InstanceID)
	if err != nil {
		return nil, err
	}
	held := m.assigned.or(m.revoking)
	switch {
	case h.Epoch == m.epoch:
		return m, nil
	case h.Epoch > m.epoch || h.Epoch != m.previous:
		return nil, fmt.Errorf("%w: member %q is in epoch %d, not %d: give up all ranges and join again",
			ErrFencedMemberEpoch, m.id, m.epoch, h.Epoch)
	}
	// The member has only ranges that it was given, so it has just not received the last answer.
	for _, r := range h.Owned {
		if !held.has(r) {
			return nil, fmt.Errorf("%w: member %q reported in epoch %d that it has %s, which it was not assigned; "+
				"its epoch is %d",
				ErrFencedMemberEpoch, m.id, h.Epoch, r, m.epoch)
		}
	}
	return m, nil
}

// joiner is heartbeatSender for members that join.
func (g *consumerGroup) joiner(h *ConsumerHeartbeat) (*consumerMember, error) {
	m := g.members[h.MemberID]
	instance := orEmpty(h.InstanceID)
	if m != nil && m.instance != instance {
		return nil, fmt.Errorf("%w: member id %q belongs to instance id %q, not to %q", ErrInvalidRequest, m.id, m.instance,
			instance)
	}
	if id, used := g.static[instance]; used && id != h.MemberID {
		m = g.members[id]
		if m.epoch != consumerAway && m.classic == nil { // a static classic member stops without leaving
			return nil, fmt.Errorf("%w: instance id %q is member %q, which has not left", ErrUnreleasedInstance, instance, id)
		}
	}
	if m == nil && len(g.members) >= g.limits.MaxMembers {
		return nil, fmt.Errorf("%w: group %q has %s", ErrGroupFull, g.id, phrase.Counted(len(g.members), "member"))
	}
	return m, nil
}

// knownAs is known for a request that only members of one of the two protocols may send.
func (g *consumerGroup) knownAs(classic bool, id string, instance *string) (*consumerMember, error) {
	m, err := g.known(id, instance)
	if err == nil && classic != (m.classic != nil) {
		return nil, fmt.Errorf("%w: member %q of group %q uses the other protocol", ErrUnknownMember, id, g.id)
	}
	return m, err
}

// admit adds a member that joins: a new one, a member that joins again, or the successor of a static member. The
// member has no ranges at this point, which completes any revocation of the old one.
func (g *consumerGroup) admit(old *consumerMember, s *mergedHeartbeat) *consumerMember {
	if old == nil {
		m := &consumerMember{client: client{id: s.MemberID, instance: orEmpty(s.InstanceID)}, subscription: s.subscription,
			since: map[vtop.Range]int32{}}
		g.put(m)
		return m
	}
	old.epoch = consumerJoins
	g.dirty[old.id] = true
	if old.id == s.MemberID {
		return old
	}
	heir := *old
	g.take(old)
	heir.id = s.MemberID
	g.put(&heir)
	return &heir
}

// departs handles a member that leaves, permanently or temporarily.
func (g *consumerGroup) departs(v view, h *ConsumerHeartbeat) (ConsumerAnswer, *fsm.GroupItem, error) {
	m, err := g.knownAs(false, h.MemberID, h.InstanceID)
	if err != nil {
		return ConsumerAnswer{}, nil, err
	}
	a := ConsumerAnswer{MemberID: m.id, Epoch: h.Epoch}
	if h.Epoch == consumerLeaves || m.instance == "" { // without an instance id it can't return
		g.remove(m)
		return a, g.item(), nil
	}
	g.release(m, m.revoking)
	m.revoking = nil
	m.epoch, m.previous = consumerAway, consumerAway
	g.dirty[m.id] = true
	g.releaseExtra(m)
	g.touch(v, m)
	return a, g.item(), nil
}

// leave removes a member at the request of another client.
func (g *consumerGroup) leave(l Leaver) (*fsm.GroupItem, error) {
	m, err := g.leaver(l)
	if err != nil {
		return nil, err
	}
	g.remove(m)
	return g.item(), nil
}

// checkFetch checks whether a request may read the group's offsets. Requests without a member may.
func (g *consumerGroup) checkFetch(member *string, epoch int32) error {
	if member == nil || *member == "" && epoch < 0 {
		return nil
	}
	m, err := g.known(*member, nil)
	if err == nil && m.epoch != epoch {
		err = fmt.Errorf("%w: member %q is in epoch %d, not %d", ErrStaleMemberEpoch, m.id, m.epoch, epoch)
	}
	return err
}

// checkCommitOf checks whether a member may commit an offset of a range. It may use an older epoch than its own
// if it has held the range since then, because no other member can have read the range meanwhile (KIP-1251).
func (g *consumerGroup) checkCommitOf(member string, instance *string, epoch int32, r vtop.Range) error {
	m, err := g.known(member, instance)
	if err != nil || m.epoch == epoch {
		return err
	}
	if since, holds := m.since[r]; holds && since <= epoch && epoch < m.epoch {
		return nil
	}
	stale := ErrStaleMemberEpoch
	if m.classic != nil {
		stale = ErrIllegalGeneration
	}
	return fmt.Errorf("%w: member %q is in epoch %d, and has not held %s since epoch %d", stale, m.id, m.epoch, r, epoch)
}
