package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// classicBridge serves members of the classic protocol in a consumer group, while the group migrates. They are
// reconciled like all other members, so no range has two owners:
//
//   - Join reports the member's ranges, and is one step of reconcile. The generation is the member epoch. No member is
//     the leader, so none computes an assignment.
//   - Sync returns the assigned ranges.
//   - Heartbeat asks the member to join again when it can take another step.
type classicBridge struct{ g *consumerGroup }

// bridged is the additional state of a classic member in a consumer group. Only protocols is stored.
type bridged struct {
	protocols []Protocol
	// synced: the member is known to have the assignment of its epoch.
	synced bool
	// dueBy is the deadline for the Join or Sync that the member must send next; zero if it need not send one.
	dueBy time.Time
}

// join handles a Join request. newID creates member ids. If the answer has an error, nothing has changed.
func (b classicBridge) join(v view, r *Join, newID func(prefix string) string) Joined {
	refused := func(err error) Joined { return Joined{Err: err, Generation: -1, MemberID: r.MemberID} }
	if err := r.check(b.g.limits); err != nil {
		return refused(err)
	}
	report, err := decodeSubscription(v.state, r.Viewer.visibilityAt(r.ClientHost, v.state), r.ProtocolType, r.Protocols)
	if err != nil {
		return refused(fmt.Errorf("%w: group %q has members of the consumer protocol: %w", ErrInconsistentProtocol,
			b.g.id, err))
	}
	old, err := b.joiner(r, report)
	if err != nil {
		return refused(err)
	}
	protocol, ok := b.common(r.Protocols, old)
	if !ok {
		return refused(fmt.Errorf("%w: it has %s, and none is supported by all other classic members",
			ErrInconsistentProtocol, phrase.Counted(len(r.Protocols), "protocol")))
	}
	h := &ConsumerHeartbeat{
		MemberID: r.MemberID, InstanceID: r.InstanceID, ClientID: r.ClientID[:min(len(r.ClientID), maxPrefix)],
		ClientHost: r.ClientHost, Rebalance: max(r.Rebalance, 0), Topics: report.topics, Owned: report.owned,
		Viewer: r.Viewer, classic: &bridged{protocols: r.Protocols},
	}
	if h.MemberID == "" {
		h.MemberID = newID(h.ClientID)
		if r.NeedsID && r.InstanceID == nil && len(report.owned) == 0 { // joiner will accept this id
			return Joined{Err: ErrMemberIDRequired, Generation: -1, MemberID: h.MemberID}
		}
	}
	m, err := b.step(v, old, h, r.Session)
	if err != nil {
		return refused(err)
	}
	return Joined{Generation: m.epoch, ProtocolType: consumerProtocol, Protocol: protocol, MemberID: m.id}
}

// joiner returns the member that joins again or is replaced, or nil if the member is new. The ids of
// ErrMemberIDRequired are not stored, so an unknown id is accepted. But a member that was removed while it had ranges
// must learn that it has lost them.
func (b classicBridge) joiner(r *Join, report classicSubscription) (*consumerMember, error) {
	g := b.g
	switch {
	case r.MemberID == "" && r.InstanceID != nil && g.static[*r.InstanceID] != "":
		return g.members[g.static[*r.InstanceID]], nil
	case r.MemberID != "" && (g.members[r.MemberID] != nil || r.InstanceID != nil || len(report.owned) > 0):
		return g.knownAs(true, r.MemberID, r.InstanceID)
	case len(g.members) >= g.limits.MaxMembers:
		return nil, fmt.Errorf("%w: group %q has %s", ErrGroupFull, g.id, phrase.Counted(len(g.members), "member"))
	}
	return nil, nil
}

// common returns the first of the protocols that all classic members support, ignoring the member except. They need
// one to become a classic group again.
func (b classicBridge) common(protocols []Protocol, except *consumerMember) (string, bool) {
	others, votes := 0, map[string]int{}
	for _, m := range b.g.members {
		if m.classic != nil && m != except {
			others++
			for _, p := range m.classic.protocols {
				votes[p.Name]++
			}
		}
	}
	for _, p := range protocols {
		if votes[p.Name] == others {
			return p.Name, true
		}
	}
	return "", false
}

// step applies a Join, in the form of a heartbeat, to the result of joiner.
func (b classicBridge) step(v view, old *consumerMember, h *ConsumerHeartbeat,
	session time.Duration) (*consumerMember, error) {
	g, m := b.g, old
	merged, err := g.merge(v, old, h)
	if err != nil {
		return nil, err
	}
	g.followACLs(v.state)
	if old == nil || old.id != h.MemberID {
		m = g.admit(old, merged)
	}
	if g.update(v, m, merged) || old == nil || g.outdated {
		g.regroup()
	}
	m.previous, m.session = m.epoch, session
	g.touch(v, m)
	g.reconcile(v, m, h.Owned)
	b.expect(v, m)
	return m, nil
}

// expect starts the deadline for the member's next Join or Sync, unless it is running.
func (b classicBridge) expect(v view, m *consumerMember) {
	if m.classic.dueBy.IsZero() {
		m.classic.dueBy = v.now.Add(m.rebalance)
		b.g.wakeBy(m.classic.dueBy)
	}
}

// current returns the member that a claim identifies, and restarts its session. A member that missed the answer with
// its epoch gets ErrRebalance, so it keeps its ranges while it joins again.
func (b classicBridge) current(v view, c Claim) (*consumerMember, error) {
	m, err := b.g.knownAs(true, c.MemberID, c.InstanceID)
	if err != nil {
		return nil, err
	}
	if c.Generation != m.epoch && c.Generation != m.previous {
		return nil, fmt.Errorf("%w: %d, member %q is at %d", ErrIllegalGeneration, c.Generation, m.id, m.epoch)
	}
	b.g.touch(v, m)
	if c.Generation != m.epoch {
		b.expect(v, m)
		return nil, ErrRebalance
	}
	return m, nil
}

// sync handles a Sync request. It ignores assignments from the former leader.
func (b classicBridge) sync(v view, r *Sync) Synced {
	m, err := b.current(v, r.Claim)
	if err != nil {
		return Synced{Err: err}
	}
	protocol := m.classic.protocols[0].Name
	if r.Protocol != nil {
		protocol = *r.Protocol
	}
	if r.ProtocolType != nil && *r.ProtocolType != consumerProtocol ||
		!slices.ContainsFunc(m.classic.protocols, func(p Protocol) bool { return p.Name == protocol }) {
		return Synced{Err: fmt.Errorf("%w: member %q joined with other protocols", ErrInconsistentProtocol, m.id)}
	}
	m.classic.synced, m.classic.dueBy = true, time.Time{}
	return Synced{ProtocolType: consumerProtocol, Protocol: protocol, Assignment: encodeAssignment(v.state, m.assigned)}
}

// heartbeat handles a Heartbeat request. ErrRebalance means that the member must join again.
func (b classicBridge) heartbeat(v view, c Claim) error {
	m, err := b.current(v, c)
	if err != nil {
		return err
	}
	free := func(r vtop.Range) bool { return b.g.holders[r] == "" }
	if m.epoch != b.g.newest() || len(m.revoking) > 0 || slices.ContainsFunc(m.target, free) {
		b.expect(v, m)
		return ErrRebalance
	}
	m.classic.synced = m.classic.dueBy.IsZero() // the previous coordinator may have answered its Sync
	return nil
}
