package group

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// maxPrefix limits the part of a member id that comes from the client id.
const maxPrefix = 255

// join handles a Join request. The answer for ticket t may be returned by a later event.
func (g *classicGroup) join(now time.Time, t ticket, r *Join) effects {
	id := r.MemberID
	err := r.check(g.limits)
	switch {
	case err != nil:
	case r.MemberID == "":
		id, err = g.joinNew(now, t, r)
	default:
		err = g.joinKnown(now, t, r)
	}
	if err != nil {
		g.reply(t, Joined{Err: err, Generation: -1, MemberID: id})
	}
	return g.finish()
}

// check validates the fields.
func (r *Join) check(l *Limits) error {
	switch {
	case r.Session < l.MinSession || r.Session > l.MaxSession:
		return fmt.Errorf("%w: %s: want %s to %s", ErrInvalidSession, r.Session, l.MinSession, l.MaxSession)
	case r.ProtocolType == "" || len(r.Protocols) == 0:
		return fmt.Errorf("%w: protocol type %q with %d protocols: want at least one", ErrInconsistentProtocol,
			r.ProtocolType, len(r.Protocols))
	case len(r.ProtocolType) > fsm.MaxGroupName || len(r.MemberID) > fsm.MaxGroupName ||
		r.InstanceID != nil && (*r.InstanceID == "" || len(*r.InstanceID) > fsm.MaxGroupName):
		return fmt.Errorf("%w: protocol type, member or instance id: want at most %d bytes, and no empty instance id",
			ErrInvalidRequest, fsm.MaxGroupName)
	}
	seen := make(map[string]struct{}, len(r.Protocols))
	for _, p := range r.Protocols {
		if _, twice := seen[p.Name]; twice || p.Name == "" || len(p.Name) > fsm.MaxGroupName {
			return fmt.Errorf("%w: protocol %.40q: want names of 1 to %d bytes, each once", ErrInvalidRequest, p.Name,
				fsm.MaxGroupName)
		}
		if len(p.Metadata) > fsm.MaxMemberBytes { // it could not be stored, which would fail the generation of all members
			return fmt.Errorf("%w: a subscription of %d bytes, at most %d", ErrGroupFull, len(p.Metadata), fsm.MaxMemberBytes)
		}
		seen[p.Name] = struct{}{}
	}
	return nil
}

// fits checks whether a member can join: its protocols must be compatible with the other members, and the group
// must not become too large. old is the member that it replaces, if any.
func (g *classicGroup) fits(r *Join, old *classicMember) error {
	others, before, next := len(g.members), memberSize{}, classicMember{protocols: r.Protocols}
	if old != nil {
		others, before, next.assignment = others-1, old.size(), old.assignment
	}
	if err := g.checkRoom(before, next.size(), g.limits.MaxGroupBytes); err != nil {
		return err
	}
	if others == 0 {
		return nil
	}
	if r.ProtocolType != g.protocolType {
		return fmt.Errorf("%w: protocol type %q, the group's is %q", ErrInconsistentProtocol, r.ProtocolType, g.protocolType)
	}
	for _, p := range r.Protocols {
		votes := g.votes[p.Name]
		if old != nil && old.offers(p.Name) {
			votes--
		}
		if votes == others {
			return nil
		}
	}
	return fmt.Errorf("%w: it has %s, and none is supported by all other members (%d)", ErrInconsistentProtocol,
		phrase.Counted(len(r.Protocols), "protocol"), others)
}

// joinNew handles a member without an id, and returns its new id.
func (g *classicGroup) joinNew(now time.Time, t ticket, r *Join) (string, error) {
	prefix := r.ClientID
	if r.InstanceID != nil {
		prefix = *r.InstanceID
		if old, ok := g.members[g.static[prefix]]; ok {
			return "", g.replace(now, t, r, old)
		}
	}
	if err := g.fits(r, nil); err != nil {
		return "", err
	}
	if n := len(g.members) + len(g.pending); n >= g.limits.MaxMembers {
		return "", fmt.Errorf("%w: %d members, including those that are about to join, at most %d",
			ErrGroupFull, n, g.limits.MaxMembers)
	}
	id := g.newID(strings.ToValidUTF8(prefix[:min(len(prefix), maxPrefix)], ""))
	if r.NeedsID && r.InstanceID == nil {
		g.pending[id] = now.Add(r.Session)
		g.wakeBy(g.pending[id])
		return id, ErrMemberIDRequired
	}
	g.admit(now, t, r, id, r.InstanceID == nil)
	return id, nil
}

// joinKnown handles a member that already has an id.
func (g *classicGroup) joinKnown(now time.Time, t ticket, r *Join) error {
	m, ok := g.members[r.MemberID]
	if _, pending := g.pending[r.MemberID]; !ok && pending && r.InstanceID == nil {
		if err := g.fits(r, nil); err != nil {
			return err
		}
		delete(g.pending, r.MemberID)
		g.admit(now, t, r, r.MemberID, false)
		return nil
	}
	if _, err := g.known(r.MemberID, r.InstanceID); err != nil {
		return err
	}
	if err := g.fits(r, m); err != nil {
		return err
	}
	switch same := m.agrees(r.Protocols); {
	case g.state == classicSyncing && same, g.state == classicStable && same && m.id != g.leader:
		// The answer to its last Join was lost, or the request is unnecessary.
		g.touch(m, now)
		g.reply(t, g.joined(m))
		return nil
	}
	g.update(m, r)
	g.await(now, t, m)
	g.rebalance(now)
	return nil
}

// admit adds a new member. unnamed means that the client does not know the member id yet.
func (g *classicGroup) admit(now time.Time, t ticket, r *Join, id string, unnamed bool) {
	g.admitted++
	m := &classicMember{client: client{id: id, instance: orEmpty(r.InstanceID)}, order: g.admitted, unnamed: unnamed}
	g.add(m)
	g.update(m, r)
	g.grown = g.gathering
	g.await(now, t, m)
	if g.leader == "" {
		g.leader = id
	}
	g.rebalance(now)
}

// update stores what a member sent about itself.
func (g *classicGroup) update(m *classicMember, r *Join) {
	g.count(m, -1)
	m.clientID, m.clientHost, m.viewer = r.ClientID[:min(len(r.ClientID), maxPrefix)], r.ClientHost, r.Viewer
	m.session, m.rebalance = r.Session, min(max(r.Rebalance, 0), g.limits.MaxRebalance)
	m.protocols, m.dirty = r.Protocols, true
	g.count(m, 1)
	if len(g.members) == 1 {
		g.protocolType = r.ProtocolType
	}
}

// await makes a member wait for the next generation.
func (g *classicGroup) await(now time.Time, t ticket, m *classicMember) {
	if m.joining != 0 {
		g.reply(m.joining, Joined{Err: fmt.Errorf("%w: the member joined again", ErrRebalance), Generation: -1,
			MemberID: m.id})
	} else {
		g.awaiting++
	}
	m.joining, m.expires = t, time.Time{}
	if m.unnamed {
		m.expires = now.Add(g.limits.NewMemberTimeout)
		g.wakeBy(m.expires)
	}
}

// rebalance starts a rebalance, unless one is in progress, and ends it if all members have joined.
func (g *classicGroup) rebalance(now time.Time) {
	if g.state == classicJoining {
		g.completeJoin(now, false)
		return
	}
	for _, m := range g.members {
		m.owesSync = false
		if m.syncing != 0 {
			g.answers = append(g.answers, answer{to: m.syncing, synced: &Synced{Err: ErrRebalance}})
			m.syncing = 0
			g.touch(m, now)
		}
	}
	g.syncBy = time.Time{}
	limit := g.rebalanceTime()
	if g.state == classicEmpty && g.limits.InitialDelay > 0 {
		delay := min(g.limits.InitialDelay, limit)
		g.gathering, g.grown, g.gatherLeft = true, false, limit-delay
		limit = delay
	}
	g.state = classicJoining
	g.joinBy = now.Add(limit)
	g.wakeBy(g.joinBy)
	g.completeJoin(now, false)
}

// completeJoin creates the next generation from the members that have joined. It waits until all members have
// joined, unless anyhow is set.
func (g *classicGroup) completeJoin(now time.Time, anyhow bool) {
	all := !g.gathering && g.awaiting == len(g.members) && len(g.pending) == 0
	if !anyhow && !all && len(g.members) > 0 {
		return
	}
	for _, m := range g.sorted() {
		if m.joining == 0 && m.instance == "" {
			g.remove(m, ErrUnknownMember)
		}
	}
	if len(g.members) > 0 && g.awaiting == 0 {
		// Only static members that are away are left. They stay members until their sessions expire.
		g.joinBy = now.Add(g.rebalanceTime())
		g.wakeBy(g.joinBy)
		return
	}
	g.joinBy, g.gathering = time.Time{}, false
	if len(g.members) == 0 && !g.stored {
		g.state, g.leader = classicEmpty, "" // as if no member had joined
		return
	}
	if g.generation < math.MaxInt32 {
		g.generation++
	}
	if len(g.members) == 0 {
		g.becomeEmpty()
		return
	}
	if m := g.members[g.leader]; m == nil || m.joining == 0 {
		g.elect(func(m *classicMember) bool { return m.joining != 0 })
	}
	g.state, g.protocol, g.headerDirty = classicSyncing, g.choose(), true
	g.syncBy = now.Add(g.rebalanceTime())
	g.wakeBy(g.syncBy)
	for _, m := range g.sorted() {
		m.owesSync = true
		t := m.joining
		m.joining, m.unnamed = 0, false
		g.touch(m, now)
		if t != 0 {
			g.reply(t, g.joined(m))
		}
	}
	g.awaiting = 0
}

// becomeEmpty ends the last generation with members.
func (g *classicGroup) becomeEmpty() {
	g.state, g.protocol, g.leader = classicEmpty, "", ""
	g.assigned, g.syncBy = g.generation, time.Time{}
	g.membersDirty = true
}

// joined returns the answer to Join for a member of the present generation.
func (g *classicGroup) joined(m *classicMember) Joined {
	j := Joined{Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader,
		MemberID: m.id}
	if m.id == g.leader {
		for _, other := range g.sorted() {
			j.Members = append(j.Members, kmsg.JoinGroupResponseMember{
				MemberID: other.id, InstanceID: orNil(other.instance), ProtocolMetadata: other.metadata(g.protocol)})
		}
	}
	return j
}

// choose returns the protocol that most members prefer, among those that all members support. If there is a tie,
// it is the first by name.
func (g *classicGroup) choose() string {
	ballot := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if g.votes[p.Name] == len(g.members) {
				ballot[p.Name]++
				break
			}
		}
	}
	best, most := "", 0
	for name, n := range ballot {
		if n > most || n == most && cmp.Less(name, best) {
			best, most = name, n
		}
	}
	return best
}

// touch restarts a member's session.
func (g *classicGroup) touch(m *classicMember, now time.Time) {
	m.expires = now.Add(m.session)
	g.wakeBy(m.expires)
}
