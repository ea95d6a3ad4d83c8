package group

import (
	"iter"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// classicState is the state of a classic group.
type classicState uint8

const (
	// classicEmpty: no members.
	classicEmpty classicState = iota
	// classicJoining: members are asked to join. Those that have joined wait for the others.
	classicJoining
	// classicSyncing: a new generation exists, and its members wait for the leader's assignments.
	classicSyncing
	// classicStable: the members have their assignments.
	classicStable
)

// String returns Kafka's name of the state.
func (s classicState) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// classicGroup is the state machine of a group with the classic protocol. It is pure: every event has the time as
// an argument and returns its effects. It is not safe for concurrent use.
//
// Every Join and Sync gets exactly one answer for its ticket, immediately or from a later event, unless it is
// abandoned. Invariants, checked by the tests after every event: awaiting is the number of members that wait in
// Join; votes has for each protocol the number of members that offer it; a generation number is used only once;
// static and members are consistent.
type classicGroup struct {
	roster[classicMember]
	newID func(prefix string) string // set once

	state classicState
	// generation counts the completed joins. assigned is the generation of the assignments that the members have.
	generation, assigned   int32
	protocolType, protocol string
	leader                 string

	pending map[string]time.Time // member ids given out with ErrMemberIDRequired, and when they expire
	votes   map[string]int

	awaiting int
	admitted uint64
	// joinBy is the deadline for joining. While gathering is set, the first members of an empty group wait for
	// more members. grown says that some have arrived since the last deadline, and gatherLeft is how much longer
	// this may take.
	joinBy     time.Time
	gathering  bool
	grown      bool
	gatherLeft time.Duration
	// syncBy is the deadline for the members' Sync requests.
	syncBy time.Time

	// stored: the replicated state has the group, or will have it when the queued items are applied.
	stored bool
	// Changes for the next item: the header, or also the members. gone are the members that left since the last
	// item.
	headerDirty, membersDirty bool
	gone                      []string
	answers                   []answer
}

type classicMember struct {
	client
	protocols  []Protocol
	assignment []byte

	order            uint64 // order of joining: the oldest member leads
	joining, syncing ticket
	// unnamed: the member has not received its id yet, so it can't return after a lost connection.
	unnamed bool
	// expires is the end of its session; zero while it waits for an answer.
	expires  time.Time
	owesSync bool
	// stored: the replicated state has the member. dirty: the member has changed since then.
	stored, dirty bool
}

// effects are the results of an event. Send the answers after the item was applied, if there is one.
type effects struct {
	answers []answer
	item    *fsm.GroupItem
	// made: the event created a generation with members.
	made bool
}

func newClassicGroup(id string, limits *Limits, newID func(prefix string) string) *classicGroup {
	return &classicGroup{
		roster: newRoster[classicMember](id, limits), newID: newID, pending: map[string]time.Time{}, votes: map[string]int{},
	}
}

// loadClassicGroup loads a group from the applied state, with the same members and generation. The session timers
// start at now. If the members never got the assignments of the last generation, they are asked to join again.
func loadClassicGroup(old *fsm.Group, members iter.Seq[*fsm.GroupMember], now time.Time, limits *Limits,
	newID func(string) string) *classicGroup {
	g := newClassicGroup(old.ID, limits, newID)
	g.stored = true
	g.generation, g.assigned = old.Epoch, old.AssignmentEpoch
	g.protocolType, g.protocol, g.leader = old.ProtocolType, old.Protocol, old.Leader
	for stored := range members {
		m := loadMember(stored)
		g.admitted++
		m.order = g.admitted
		g.add(m)
		g.touch(m, now)
	}
	switch {
	case len(g.members) == 0:
	case g.assigned == g.generation:
		g.state = classicStable
	default:
		g.state = classicJoining
		g.joinBy = now.Add(g.rebalanceTime())
		g.wakeBy(g.joinBy)
	}
	if _, ok := g.members[g.leader]; !ok {
		g.elect(func(*classicMember) bool { return true })
	}
	return g
}

// finish returns the effects of an event.
func (g *classicGroup) finish() effects {
	out := effects{answers: g.answers, made: g.headerDirty}
	if g.headerDirty || g.membersDirty {
		out.item = &fsm.GroupItem{Group: g.id, Header: g.header()}
		g.stored = true
	}
	if g.membersDirty {
		out.item.RemoveMembers, g.gone = g.gone, nil
		for _, m := range g.sorted() {
			if m.dirty || !m.stored {
				out.item.PutMembers = append(out.item.PutMembers, m.store())
				m.dirty, m.stored = false, true
			}
		}
	}
	g.answers, g.headerDirty, g.membersDirty = nil, false, false
	return out
}

func (g *classicGroup) header() *fsm.GroupHeader {
	return &fsm.GroupHeader{
		Kind: fsm.GroupClassic, Epoch: g.generation, AssignmentEpoch: g.assigned,
		ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader,
	}
}

// rebalanceTime returns the longest rebalance timeout of the members.
func (g *classicGroup) rebalanceTime() (d time.Duration) {
	for _, m := range g.members {
		d = max(d, m.rebalance)
	}
	return d
}

// add adds a member to all tables.
func (g *classicGroup) add(m *classicMember) {
	g.enlist(&m.client, m)
	g.count(m, 1)
}

// count adds the member's protocols and size to the sums; n = -1 subtracts them.
func (g *classicGroup) count(m *classicMember, n int) {
	for _, p := range m.protocols {
		if g.votes[p.Name] += n; g.votes[p.Name] == 0 {
			delete(g.votes, p.Name)
		}
	}
	g.addSize(m.size(), n)
}

// remove removes a member from all tables, and answers its waiting requests with why.
func (g *classicGroup) remove(m *classicMember, why error) {
	g.delist(&m.client)
	g.count(m, -1)
	if m.stored {
		g.gone = append(g.gone, m.id)
	}
	if m.joining != 0 {
		g.awaiting--
	}
	if g.leader == m.id {
		g.elect(func(*classicMember) bool { return true })
	}
	g.refuse(m, why)
}

// refuse answers the waiting requests of a member with an error.
func (g *classicGroup) refuse(m *classicMember, why error) {
	if m.joining != 0 {
		g.reply(m.joining, Joined{Err: why, Generation: -1, MemberID: m.id})
	}
	if m.syncing != 0 {
		g.answers = append(g.answers, answer{to: m.syncing, synced: &Synced{Err: why}})
	}
	m.joining, m.syncing = 0, 0
}

func (g *classicGroup) reply(t ticket, j Joined) {
	g.answers = append(g.answers, answer{to: t, joined: &j})
}

// elect makes the oldest matching member the leader. If no member matches, the group has no leader.
func (g *classicGroup) elect(fits func(*classicMember) bool) {
	var best *classicMember
	for _, m := range g.members {
		if fits(m) && (best == nil || m.order < best.order) {
			best = m
		}
	}
	g.leader = ""
	if best != nil {
		g.leader = best.id
	}
}

// idle reports whether the group can be dropped from memory, because the replicated state has everything.
func (g *classicGroup) idle() bool {
	return len(g.members) == 0 && len(g.pending) == 0 && len(g.gone) == 0
}
