package group

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group/grouppb"
	"github.com/vtop-log/vtop/fsm"
)

// errConsumerStored: the stored state of a member can't be decoded.
var errConsumerStored = errors.New("invalid member of a consumer group")

// loadConsumerGroup loads a group from the applied state, with the same members, epochs and assignments. The timers
// start at v.now. Every member gets its complete assignment again, because its last received answer is unknown.
// Members that can't be decoded are left out and reported in the error, and the next item deletes them. The group
// is valid even if there is an error.
func loadConsumerGroup(old *fsm.Group, members iter.Seq[*fsm.GroupMember], v view,
	limits *Limits) (*consumerGroup, error) {
	g := newConsumerGroup(old.ID, old.Epoch, limits)
	g.headerDirty, g.access, g.shares = false, v.state.Access(), sharesLists(v.state)
	g.assignmentEpoch = old.AssignmentEpoch
	if old.Kind == fsm.GroupShare {
		g.kind = old.Kind
	}
	if assignKnown(old.Protocol) || old.Protocol == assignorShare {
		g.assignor = old.Protocol
	}
	var errs error
	targets := map[vtop.Range]bool{}
	for stored := range members {
		m, err := loadConsumerMember(stored)
		if err == nil && g.kind == fsm.GroupShare {
			clear(m.since) // no member holds a range alone
		} else if err == nil {
			err = g.admits(m)
		}
		if err != nil {
			errs = errors.Join(errs, err)
			g.gone[stored.ID] = true
			continue
		}
		m.subscription = g.intern(m.subscription)
		g.put(m)
		m.topics = g.lookup(m, v.state)
		for _, r := range m.target {
			targets[r] = true
			g.outdated = g.outdated || !m.hasTopicOf(r) // the member may have lost a permission
		}
	}
	clear(g.dirty)
	g.rearm(v)
	if g.outdated = g.outdated || errs != nil || !g.covers(targets); g.outdated {
		g.wakeBy(v.now)
	}
	return g, errs
}

// admits returns an error if another member has the same ranges or the same instance id.
func (g *consumerGroup) admits(m *consumerMember) error {
	if id, used := g.static[m.instance]; used {
		return fmt.Errorf("%w %q: it has the instance id of %q", errConsumerStored, m.id, id)
	}
	for r := range m.since {
		if id, held := g.holders[r]; held {
			return fmt.Errorf("%w %q: it holds %s, as %q does", errConsumerStored, m.id, r, id)
		}
	}
	return nil
}

// covers reports whether the targets are exactly the ranges of all subscribed topics. Topics may have changed
// while the group was not in memory.
func (g *consumerGroup) covers(targets map[vtop.Range]bool) bool {
	seen := map[vtop.TopicID]bool{}
	total := 0
	for _, m := range g.members {
		for _, t := range m.topics {
			if seen[t.id] || g.kind == fsm.GroupShare && t.id == fsm.OffsetsTopic.ID {
				continue
			}
			seen[t.id] = true
			for i := range t.ranges {
				if !targets[vtop.Range{Topic: t.id, Index: i}] {
					return false
				}
			}
			total += int(t.ranges)
		}
	}
	return total == len(targets)
}

// store returns the member as it is stored in the replicated state.
func (m *consumerMember) store() fsm.GroupMember {
	names := m.subscription.storedNames()
	var protocols []byte
	if m.classic != nil {
		protocols = encodeProtocols(m.classic.protocols)
	}
	s := m.record()
	s.Rack, s.Epoch, s.PreviousEpoch = m.rack, m.epoch, m.previous
	s.Subscription = consumerEncode(&grouppb.Subscription{Names: names, Regex: []byte(m.subscription.pattern),
		Assignor: []byte(m.assignor), ClassicProtocols: protocols})
	s.Assignment = consumerEncode(&grouppb.Assignment{Assigned: putConsumerRanges(m.assigned, m.since),
		Revoking: putConsumerRanges(m.revoking, m.since)})
	s.Target = consumerEncode(&grouppb.Target{Topics: putConsumerRanges(m.target, nil)})
	return s
}

func consumerEncode(msg proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(msg)
	if err != nil {
		panic(fmt.Sprintf("messages of bytes and numbers always marshal: %v", err))
	}
	return b
}

func putConsumerRanges(s rangeSet, since map[vtop.Range]int32) []*grouppb.Topic {
	var out []*grouppb.Topic
	for _, r := range s {
		if len(out) == 0 || string(out[len(out)-1].Id) != string(r.Topic[:]) {
			out = append(out, &grouppb.Topic{Id: append([]byte{}, r.Topic[:]...)})
		}
		t := out[len(out)-1]
		t.Ranges = append(t.Ranges, r.Index)
		if since != nil {
			t.Since = append(t.Since, since[r])
		}
	}
	return out
}

// loadConsumerMember decodes the result of store. It returns errConsumerStored if that fails.
func loadConsumerMember(stored *fsm.GroupMember) (*consumerMember, error) {
	var subscription grouppb.Subscription
	var assignment grouppb.Assignment
	var target grouppb.Target
	err := errors.Join(proto.Unmarshal(stored.Subscription, &subscription),
		proto.Unmarshal(stored.Assignment, &assignment),
		proto.Unmarshal(stored.Target, &target))
	if err != nil {
		return nil, fmt.Errorf("%w %q: %w", errConsumerStored, stored.ID, err)
	}
	m := &consumerMember{
		client: loadClient(stored), rack: stored.Rack, assignor: string(subscription.Assignor),
		epoch: stored.Epoch, previous: stored.PreviousEpoch, since: map[vtop.Range]int32{}, resend: true,
	}
	if len(subscription.ClassicProtocols) > 0 {
		protocols, err := decodeProtocols(subscription.ClassicProtocols)
		if err != nil || len(protocols) == 0 {
			return nil, fmt.Errorf("%w %q: its classic protocols are invalid", errConsumerStored, stored.ID)
		}
		m.classic = &bridged{protocols: protocols}
	}
	names := make([]string, len(subscription.Names))
	for i, name := range subscription.Names {
		names[i] = string(name)
	}
	if m.subscription, err = newConsumerSubscription(names, string(subscription.Regex)); err != nil {
		return nil, fmt.Errorf("%w %q: %w", errConsumerStored, stored.ID, err)
	}
	var errs [3]error
	m.assigned, errs[0] = m.readRanges(assignment.Assigned, true)
	m.revoking, errs[1] = m.readRanges(assignment.Revoking, true)
	m.target, errs[2] = m.readRanges(target.Topics, false)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("%w %q: %w", errConsumerStored, stored.ID, err)
	}
	return m, nil
}

// readRanges decodes a set of ranges. If holds is set, the member holds these ranges.
func (m *consumerMember) readRanges(topics []*grouppb.Topic, holds bool) (rangeSet, error) {
	var out []vtop.Range
	for _, t := range topics {
		if len(t.Id) != len(vtop.TopicID{}) || holds && len(t.Since) != len(t.Ranges) {
			return nil, fmt.Errorf("topic id of %d bytes with %d ranges and %d epochs", len(t.Id), len(t.Ranges), len(t.Since))
		}
		for i, index := range t.Ranges {
			r := vtop.Range{Topic: vtop.TopicID(t.Id), Index: index}
			if _, twice := m.since[r]; index < 0 || holds && twice {
				return nil, fmt.Errorf("range %s is negative or held twice", r)
			}
			if holds {
				m.since[r] = t.Since[i]
			}
			out = append(out, r)
		}
	}
	return newRangeSet(out), nil
}

// StoredMembers returns the members of a group, of either protocol, from the applied state. So every node can
// answer it. The assignments of the classic protocol are decoded if they have the format of consumers; others are
// left out.
func StoredMembers(st *fsm.State, id string) (out []ConsumerMemberDescription) {
	g, ok := st.Group(id)
	if !ok {
		return nil
	}
	for m := range st.Members(id) {
		d := ConsumerMemberDescription{
			ID: m.ID, InstanceID: m.InstanceID, Rack: m.Rack, ClientID: m.ClientID, ClientHost: m.ClientHost,
			Epoch: m.Epoch, Rebalance: time.Duration(m.RebalanceTimeoutMS) * time.Millisecond,
		}
		if g.Kind != fsm.GroupClassic {
			if c, err := loadConsumerMember(m); err == nil {
				d.Topics, d.Regex = c.subscription.names, c.subscription.pattern
				d.Assigned, d.Revoking, d.Target = c.assigned, c.revoking, c.target
			}
		} else {
			d.Epoch = g.Epoch
			d.Assigned, _ = decodeAssignment(st, seesAll, "", m.Assignment)
		}
		out = append(out, d)
	}
	return out
}
