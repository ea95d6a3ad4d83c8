package group

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// consumerProtocol is the protocol type of consumers. Their metadata has topic names.
const consumerProtocol = "consumer"

// Describe returns the state, the protocol and the members of a classic group. The members have their metadata and
// assignments only if the group is stable. It returns ErrGroupNotFound if the group does not exist or uses the consumer
// protocol.
func (c *Coordinator) Describe(ctx context.Context, id string) (d kmsg.DescribeGroupsResponseGroup, err error) {
	g, _, err := c.enter(ctx, id, false)
	if err != nil {
		return d, err
	}
	defer g.mu.Unlock()
	switch {
	case g.consumer != nil:
		return d, fmt.Errorf("%w: %q uses the consumer protocol", ErrGroupNotFound, id)
	case !g.classic.stored && g.memberCount() == 0:
		return d, fmt.Errorf("%w: %q", ErrGroupNotFound, id)
	}
	m := g.classic
	d.State, d.ProtocolType = m.state.String(), m.protocolType
	stable := m.state == classicStable
	if stable {
		d.Protocol = m.protocol
	}
	for _, member := range m.sorted() {
		md := kmsg.DescribeGroupsResponseGroupMember{MemberID: member.id, InstanceID: orNil(member.instance),
			ClientID: member.clientID, ClientHost: member.clientHost}
		if stable {
			md.ProtocolMetadata, md.MemberAssignment = member.metadata(m.protocol), member.assignment
		}
		d.Members = append(d.Members, md)
	}
	return d, nil
}

// Listed is a group in a list.
type Listed struct {
	ID, ProtocolType, State string
	Kind                    fsm.GroupKind
}

// List returns the groups that this process coordinates, sorted by id. It returns ErrLoading until the node has
// caught up with the metadata.
func (c *Coordinator) List() ([]Listed, error) {
	if !c.cfg.CaughtUp() {
		return nil, fmt.Errorf("%w: the node is catching up with the metadata", ErrLoading)
	}
	byID := map[string]Listed{}
	st := c.cfg.Machine.State()
	for slot := range fsm.Slot(fsm.GroupSlots) {
		if !st.Coordinator(slot).HeldBy(c.cfg.Self, c.cfg.Incarnation) {
			continue
		}
		for g := range st.GroupsOf(slot) {
			l := Listed{ID: g.ID, ProtocolType: g.ProtocolType, State: classicEmpty.String(), Kind: g.Kind}
			if g.Kind != fsm.GroupClassic {
				l.ProtocolType = g.Kind.String()
			}
			byID[g.ID] = l
		}
	}
	for _, g := range c.inMemory() {
		g.mu.Lock()
		if l, ok := g.listedLocked(st); ok {
			byID[g.id] = l
		}
		g.mu.Unlock()
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b Listed) int { return strings.Compare(a.ID, b.ID) }), nil
}

func (g *group) listedLocked(st *fsm.State) (Listed, bool) {
	l := st.Coordinator(g.slot)
	switch {
	case g.gone != nil || l.Epoch != g.epoch || !l.HeldBy(g.c.cfg.Self, g.c.cfg.Incarnation):
		return Listed{}, false
	case g.consumer != nil:
		return Listed{g.id, g.consumer.kind.String(), g.consumer.stateName(), g.consumer.kind}, g.memberCount() > 0
	}
	return Listed{g.id, g.classic.protocolType, g.classic.state.String(), fsm.GroupClassic}, g.classic.stored ||
		g.memberCount() > 0
}

// subscriptions is group.subscriptions for a classic group.
func (g *classicGroup) subscriptions() (has func(topic string) bool, certain bool) {
	topics := map[string]bool{}
	certain = g.state == classicStable
	for _, m := range g.members {
		certain = g.protocolType == consumerProtocol && m.noteTopics(topics) && certain
	}
	return func(topic string) bool { return topics[topic] }, certain
}

// counters are counted since the process started.
type counters struct{ commits, expired, generations atomic.Uint64 }

// Stats are statistics of a coordinator. Counters start at 0 when the process starts.
type Stats struct {
	// Slots is the number of slots that it holds in the applied state. Groups and MemberBytes are the present
	// contents of its memory. Waiting is the number of changes that are not committed yet.
	Slots, Groups, Waiting int
	MemberBytes            int64
	// Entries is the number of proposed metadata entries, and Changes the number of group changes in them.
	// Commits is the number of successful commit requests, Expired that of expired offsets, and Generations that
	// of new generations of classic groups.
	Entries, Changes, Commits, Expired, Generations uint64
}

// Stats returns the present figures.
func (c *Coordinator) Stats() Stats {
	s := Stats{
		MemberBytes: c.bytes.Load(), Commits: c.counts.commits.Load(),
		Expired: c.counts.expired.Load(), Generations: c.counts.generations.Load(),
	}
	for l := range c.cfg.Machine.State().CoordinatorsOf(c.cfg.Self) {
		if l.Incarnation == c.cfg.Incarnation {
			s.Slots++
		}
	}
	c.mu.Lock()
	s.Groups = len(c.groups)
	c.mu.Unlock()
	s.Waiting, s.Entries, s.Changes = c.slots.Proposer.Stats()
	return s
}
