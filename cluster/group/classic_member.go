package group

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// subscriptionVersion is the version of the JoinGroup request in which the protocols of a member are stored. It
// must never change.
const subscriptionVersion = 9

// encodeProtocols returns a member's protocols in the stored format: a JoinGroup request with only these fields.
func encodeProtocols(protocols []Protocol) []byte {
	req := kmsg.NewJoinGroupRequest()
	req.Version = subscriptionVersion
	for _, p := range protocols {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	return req.AppendTo(nil)
}

func decodeProtocols(b []byte) ([]Protocol, error) {
	req := kmsg.NewJoinGroupRequest()
	req.Version = subscriptionVersion
	if err := req.ReadFrom(b); err != nil {
		return nil, fmt.Errorf("protocols of a member: %w", err)
	}
	out := make([]Protocol, len(req.Protocols))
	for i, p := range req.Protocols {
		out[i] = Protocol{p.Name, p.Metadata}
	}
	return out, nil
}

// store returns the member as it is stored in the replicated state.
func (m *classicMember) store() fsm.GroupMember {
	s := m.record()
	s.Subscription, s.Assignment = encodeProtocols(m.protocols), m.assignment
	return s
}

// loadMember is the reverse of store. If the subscription can't be decoded, the member has no protocols: it is
// asked to join again by the next rebalance, or its session expires.
func loadMember(s *fsm.GroupMember) *classicMember {
	protocols, _ := decodeProtocols(s.Subscription)
	return &classicMember{client: loadClient(s), protocols: protocols, assignment: s.Assignment, stored: true}
}

// bytes returns the size of the member that counts for MaxGroupBytes.
func (m *classicMember) bytes() int { return protocolBytes(m.protocols) + len(m.assignment) }

func (m *classicMember) size() memberSize { return memberSize{m.bytes(), topicLists(nil, m.protocols)} }

// noteTopics adds the topics that a consumer subscribes to. It returns false if its metadata has another format.
func (m *classicMember) noteTopics(topics map[string]bool) bool {
	all := len(m.protocols) > 0
	for _, p := range m.protocols {
		_, ok := classicTopics(p.Metadata, func(topic []byte) { topics[string(topic)] = true })
		all = all && ok
	}
	return all
}

func protocolBytes(protocols []Protocol) (n int) {
	for _, p := range protocols {
		n += len(p.Name) + len(p.Metadata) + 16
	}
	return n
}

// metadata returns the member's metadata for a protocol; nil if the member does not offer it.
func (m *classicMember) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

func (m *classicMember) offers(protocol string) bool {
	return slices.ContainsFunc(m.protocols, func(p Protocol) bool { return p.Name == protocol })
}

// agrees reports whether the member already has exactly these protocols, in this order and with this metadata.
func (m *classicMember) agrees(protocols []Protocol) bool {
	return slices.EqualFunc(m.protocols, protocols,
		func(a, b Protocol) bool { return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata) })
}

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
