package group

import (
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Member epochs with a special meaning (KIP-848).
const (
	// consumerJoins: the member has no ranges and wants to join the group.
	consumerJoins = 0
	// consumerLeaves: the member has given up all ranges and leaves.
	consumerLeaves = -1
	// consumerAway: a static member has given up all ranges, but will return with the same instance id.
	consumerAway = -2
)

// consumerGroup is the state machine of a group with the consumer protocol (KIP-848). Members report their
// subscriptions and ranges in heartbeats. The group computes a target for each member, and moves the members
// towards their targets one by one. It is pure: every event has the time and the applied state as arguments. It
// is not safe for concurrent use.
//
// Invariants, checked by the tests after every event: a range has at most one holder, which is the member that
// has it assigned or is still revoking it; the targets of the members are disjoint; epochs never decrease.
type consumerGroup struct {
	roster[consumerMember]
	// kind is fsm.GroupConsumer, or fsm.GroupShare with the differences that share.go describes.
	kind fsm.GroupKind

	// epoch increases with every change of members, subscriptions and topics. assignmentEpoch is the epoch for
	// which the targets were computed. They differ only while new targets would exceed the size limit.
	epoch, assignmentEpoch int32
	assignor               string

	// holders are the members that may be reading a range.
	holders map[vtop.Range]string
	// resolved are the topics of the members' subscriptions. access has the ACLs with which they were resolved.
	resolved map[resolution][]assignTopic
	access   *fsm.Access

	// outdated: topics have changed, and the targets have not been updated yet.
	outdated bool

	// Changes that the replicated state does not have yet.
	headerDirty bool
	dirty       map[string]bool
	gone        map[string]bool
}

type consumerMember struct {
	client
	rack         string
	assignor     string // "" for no preference
	subscription *consumerSubscription
	// topics are the existing topics of the subscription that the member may see.
	topics []assignTopic

	// epoch is the epoch that the member was given last. previous is the one of its last heartbeat; if our answer
	// was lost, the next heartbeat has the same one.
	epoch, previous int32
	// target are the ranges that it will have, assigned those that it may read, and revoking those that it must
	// give up and has not reported as given up yet.
	target, assigned, revoking rangeSet
	// since is the epoch in which it got each of its ranges.
	since map[vtop.Range]int32

	// expires is the end of its session. revokeBy is the deadline for giving up revoking; zero if that is empty.
	expires, revokeBy time.Time
	// resend: the member's last received answer is unknown, so the next answer must be complete.
	resend bool
	// classic is set if the member uses the classic protocol.
	classic *bridged
}

// newConsumerGroup creates a group without members. Its epochs continue from the given one.
func newConsumerGroup(id string, epoch int32, limits *Limits) *consumerGroup {
	return &consumerGroup{
		roster: newRoster[consumerMember](id, limits), epoch: epoch, assignmentEpoch: epoch, assignor: assignNames[0],
		kind: fsm.GroupConsumer, headerDirty: true, holders: map[vtop.Range]string{},
		resolved: map[resolution][]assignTopic{}, dirty: map[string]bool{}, gone: map[string]bool{},
	}
}

// put adds a new member with its ranges.
func (g *consumerGroup) put(m *consumerMember) {
	g.enlist(&m.client, m)
	for r := range m.since {
		g.holders[r] = m.id
	}
	g.addSize(m.size(), 1)
	delete(g.gone, m.id)
	g.dirty[m.id] = true
}

// take removes a member. Its ranges are free afterwards.
func (g *consumerGroup) take(m *consumerMember) {
	for r := range m.since {
		delete(g.holders, r)
	}
	g.delist(&m.client)
	g.addSize(m.size(), -1)
	delete(g.dirty, m.id)
	g.gone[m.id] = true
}

// remove removes a member permanently, and assigns its ranges to others.
func (g *consumerGroup) remove(m *consumerMember) {
	g.take(m)
	g.regroup()
}

// release takes ranges away from a member.
func (g *consumerGroup) release(m *consumerMember, ranges rangeSet) {
	for _, r := range ranges {
		delete(g.holders, r)
		delete(m.since, r)
	}
}

// grant gives free ranges to a member.
func (g *consumerGroup) grant(m *consumerMember, ranges rangeSet, epoch int32) {
	for _, r := range ranges {
		g.holders[r] = m.id
		m.since[r] = epoch
	}
}

// regroup starts a new group epoch with new targets.
func (g *consumerGroup) regroup() {
	g.epoch++
	g.headerDirty = true
	g.retarget()
}

// newest returns the epoch that members should reach: the one of the targets. It is at least 1, because an epoch
// of 0 would mean that the member joins.
func (g *consumerGroup) newest() int32 { return max(1, g.assignmentEpoch) }

// settled reports whether a member has exactly its target, in the newest epoch.
func (g *consumerGroup) settled(m *consumerMember) bool {
	return m.epoch == consumerAway || m.epoch == g.newest() && len(m.revoking) == 0 && m.assigned.equal(m.target)
}

// stateName returns Kafka's name of the group's state.
func (g *consumerGroup) stateName() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.epoch != g.assignmentEpoch:
		return "Assigning"
	case g.kind == fsm.GroupShare:
		return "Stable"
	}
	for _, m := range g.members {
		if !g.settled(m) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// subscribes reports whether a member subscribes to the topic.
func (g *consumerGroup) subscribes(topic string) bool {
	for _, m := range g.members {
		if m.subscription.matches(topic) {
			return true
		}
	}
	return false
}

// item returns the changes for the replicated state since the last call; nil if there are none.
func (g *consumerGroup) item() *fsm.GroupItem {
	if !g.headerDirty && len(g.dirty) == 0 && len(g.gone) == 0 {
		return nil
	}
	out := &fsm.GroupItem{
		Group: g.id,
		Header: &fsm.GroupHeader{
			Kind: g.kind, Epoch: g.epoch, AssignmentEpoch: g.assignmentEpoch,
			ProtocolType: g.kind.String(), Protocol: g.assignor,
		},
		RemoveMembers: slices.Sorted(maps.Keys(g.gone)),
	}
	for _, id := range slices.Sorted(maps.Keys(g.dirty)) {
		out.PutMembers = append(out.PutMembers, g.members[id].store())
	}
	g.headerDirty = false
	clear(g.dirty)
	clear(g.gone)
	return out
}

func (m *consumerMember) size() memberSize {
	var protocols []Protocol
	if m.classic != nil {
		protocols = m.classic.protocols
	}
	return memberSize{m.cost(), topicLists(m.subscription.list, protocols)}
}

// cost returns the size of the member in the replicated state, without its ranges.
func (m *consumerMember) cost() int {
	protocols := 0
	if m.classic != nil {
		protocols = protocolBytes(m.classic.protocols)
	}
	return 256 + protocols + len(m.id) + len(m.instance) + len(m.viewer.Principal) +
		len(m.clientID) + len(m.clientHost) + len(m.rack) + len(m.assignor) + m.subscription.cost()
}
