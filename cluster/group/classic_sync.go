package group

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// current returns the member that a claim identifies, if the claim has the present generation.
func (g *classicGroup) current(c Claim) (*classicMember, error) {
	m, err := g.known(c.MemberID, c.InstanceID)
	if err != nil {
		return nil, err
	}
	if c.Generation == g.generation {
		return m, nil
	}
	if g.state == classicJoining && c.Generation == g.assigned && m.stored {
		// The coordinator changed before the members got their assignments of the last generation. So they still have
		// those of the one before it.
		return m, nil
	}
	return nil, fmt.Errorf("%w: %d, group %q is at %d", ErrIllegalGeneration, c.Generation, g.id, g.generation)
}

// sync handles a Sync request. The answer for ticket t may be returned by a later event.
func (g *classicGroup) sync(now time.Time, t ticket, r *Sync) effects {
	if s, wait := g.syncNow(now, t, r); !wait {
		g.answers = append(g.answers, answer{to: t, synced: &s})
	}
	return g.finish()
}

// syncNow returns the answer. If wait is true, the answer has to wait for the leader's Sync.
func (g *classicGroup) syncNow(now time.Time, t ticket, r *Sync) (s Synced, wait bool) {
	m, err := g.current(r.Claim)
	switch {
	case err != nil:
		return Synced{Err: err}, false
	case r.ProtocolType != nil && *r.ProtocolType != g.protocolType ||
		r.Protocol != nil && *r.Protocol != g.protocol && g.state != classicJoining:
		return Synced{Err: fmt.Errorf("%w: group %q agreed on %q of type %q", ErrInconsistentProtocol, g.id, g.protocol,
			g.protocolType)}, false
	case g.state == classicJoining:
		return Synced{Err: ErrRebalance}, false
	}
	g.touch(m, now)
	if g.state == classicStable {
		m.owesSync = false
		return g.synced(m), false
	}
	if m.id == g.leader {
		if err := g.assign(now, r.Assignments); err != nil {
			return Synced{Err: err}, false
		}
		m.owesSync = false
		return g.synced(m), false
	}
	if m.syncing != 0 {
		g.answers = append(g.answers, answer{to: m.syncing,
			synced: &Synced{Err: fmt.Errorf("%w: the member sent another request", ErrRebalance)}})
	}
	m.owesSync = false
	m.syncing, m.expires = t, time.Time{}
	return Synced{}, true
}

// assign stores the leader's assignments and answers the members that wait for them. Members without an
// assignment get an empty one. Unknown members are ignored.
func (g *classicGroup) assign(now time.Time, given []kmsg.SyncGroupRequestGroupAssignment) error {
	size := g.storedBytes()
	byID := make(map[string][]byte, len(given))
	for _, a := range given {
		if m, ok := g.members[a.MemberID]; ok {
			size += len(a.MemberAssignment) - len(m.assignment)
			byID[a.MemberID] = a.MemberAssignment
		}
	}
	if size > g.limits.MaxGroupBytes {
		return fmt.Errorf("%w: subscriptions and assignments would take %d bytes, at most %d", ErrGroupFull, size,
			g.limits.MaxGroupBytes)
	}
	for id, m := range g.members {
		g.bytes += len(byID[id]) - len(m.assignment)
		m.dirty = m.dirty || !bytes.Equal(m.assignment, byID[id])
		m.assignment = slices.Clone(byID[id])
	}
	g.state, g.assigned, g.membersDirty = classicStable, g.generation, true
	for _, m := range g.sorted() {
		if m.syncing == 0 {
			continue
		}
		s := g.synced(m)
		g.answers = append(g.answers, answer{to: m.syncing, synced: &s})
		m.syncing = 0
		g.touch(m, now)
	}
	return nil
}

func (g *classicGroup) synced(m *classicMember) Synced {
	return Synced{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: m.assignment}
}

// heartbeat restarts the member's session. ErrRebalance means that the member must join again.
func (g *classicGroup) heartbeat(now time.Time, c Claim) error {
	m, err := g.current(c)
	if err != nil {
		return err
	}
	if m.joining == 0 && m.syncing == 0 {
		g.touch(m, now)
	}
	if g.state == classicJoining {
		return ErrRebalance
	}
	return nil
}

// checkCommit checks whether a claim may commit offsets. A commit also restarts the member's session. A claim
// without a generation may commit if the group has no members: it is a consumer that assigns ranges itself, or an
// operator.
func (g *classicGroup) checkCommit(now time.Time, c Claim) error {
	if c.Generation < 0 && len(g.members) == 0 {
		return nil
	}
	if c.Generation < 0 && c.MemberID == "" && c.InstanceID == nil {
		return fmt.Errorf("%w: group %q has members, but the commit has no member id", ErrUnknownMember, g.id)
	}
	m, err := g.current(c)
	switch {
	case err != nil:
		return err
	case g.state == classicSyncing:
		return fmt.Errorf("%w: group %q is waiting for its assignments", ErrRebalance, g.id)
	}
	if m.joining == 0 && m.syncing == 0 {
		g.touch(m, now)
	}
	return nil
}
