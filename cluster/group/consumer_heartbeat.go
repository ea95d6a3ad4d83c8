package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// ConsumerHeartbeat is what a member of a consumer group reports about itself. If a pointer or Topics is nil, the
// value has not changed since the last heartbeat.
type ConsumerHeartbeat struct {
	Group, MemberID string
	// Epoch is the member's epoch. 0 joins the group, -1 leaves it, and -2 leaves it temporarily (static
	// members).
	Epoch                int32
	InstanceID, Rack     *string
	ClientID, ClientHost string
	Viewer               Viewer
	// Rebalance is the time that the member needs to give up ranges; a negative value means unchanged.
	Rebalance time.Duration
	Topics    []string
	// Regex subscribes to all topics whose complete name it matches (RE2); an empty one matches none.
	Regex    *string
	Assignor *string
	// Owned are the ranges that the member has. nil means unchanged, an empty slice means none.
	Owned []vtop.Range

	// classic is set if classicBridge made the heartbeat from a Join.
	classic *bridged
}

// ConsumerAnswer is the answer to a heartbeat.
type ConsumerAnswer struct {
	MemberID string
	Epoch    int32
	// Interval is the time until the next heartbeat; 0 after the member has left.
	Interval time.Duration
	// Assigned are all ranges that the member may read, sorted; nil if they have not changed since the last
	// answer.
	Assigned []vtop.Range
}

// full reports whether the heartbeat has all fields. The member then may have missed an answer.
func (h *ConsumerHeartbeat) full() bool {
	return h.Rebalance >= 0 && (h.Topics != nil || h.Regex != nil) && h.Owned != nil
}

// check validates the fields.
func (h *ConsumerHeartbeat) check() error {
	switch {
	case h.MemberID == "":
		return fmt.Errorf("%w: member id is empty", ErrInvalidRequest)
	case len(h.MemberID) > fsm.MaxGroupName || len(h.ClientID) > fsm.MaxGroupName || len(h.ClientHost) > fsm.MaxGroupName:
		return fmt.Errorf("%w: member id, client id or host above %d bytes", ErrInvalidRequest, fsm.MaxGroupName)
	case h.InstanceID != nil && (*h.InstanceID == "" || len(*h.InstanceID) > fsm.MaxGroupName):
		return fmt.Errorf("%w: instance id of %d bytes: want 1 to %d", ErrInvalidRequest, len(*h.InstanceID),
			fsm.MaxGroupName)
	case h.Rack != nil && (*h.Rack == "" || len(*h.Rack) > fsm.MaxGroupName):
		return fmt.Errorf("%w: rack of %d bytes: want 1 to %d", ErrInvalidRequest, len(*h.Rack), fsm.MaxGroupName)
	case h.Epoch < consumerAway:
		return fmt.Errorf("%w: member epoch %d: want %d or more", ErrInvalidRequest, h.Epoch, consumerAway)
	case h.Epoch == consumerJoins && h.Rebalance < 0:
		return fmt.Errorf("%w: a member that joins must have a rebalance timeout", ErrInvalidRequest)
	case h.Epoch == consumerJoins && (h.Owned == nil || len(h.Owned) > 0):
		return fmt.Errorf("%w: a member that joins must report an empty list of owned ranges", ErrInvalidRequest)
	case h.Epoch == consumerJoins && h.Topics == nil && h.Regex == nil:
		return fmt.Errorf("%w: a member that joins must have a subscription", ErrInvalidRequest)
	case h.Assignor != nil && *h.Assignor != "" && !assignKnown(*h.Assignor):
		return fmt.Errorf("%w: %q: want one of %q", ErrUnsupportedAssignor, *h.Assignor, assignNames)
	}
	return nil
}

// heartbeat handles a heartbeat. If it returns an error, nothing has changed.
func (g *consumerGroup) heartbeat(v view, h *ConsumerHeartbeat) (ConsumerAnswer, *fsm.GroupItem, error) {
	if err := h.check(); err != nil {
		return ConsumerAnswer{}, nil, err
	}
	if h.Epoch < 0 {
		return g.departs(v, h)
	}
	old, err := g.heartbeatSender(h)
	if err != nil {
		return ConsumerAnswer{}, nil, err
	}
	merged, err := g.merge(v, old, h)
	if err != nil {
		return ConsumerAnswer{}, nil, err
	}
	g.followACLs(v.state)
	m := old
	if h.Epoch == consumerJoins {
		m = g.admit(old, merged)
	}
	missed := h.Epoch != m.epoch || m.resend
	before := m.assigned
	changed := g.update(v, m, merged) || old == nil
	if changed || g.outdated {
		g.regroup()
	}
	m.previous = h.Epoch
	g.touch(v, m)
	if g.kind == fsm.GroupShare {
		g.takeTarget(m)
	} else {
		g.reconcile(v, m, h.Owned)
	}
	a := ConsumerAnswer{MemberID: m.id, Epoch: m.epoch, Interval: g.interval(v, m)}
	if missed || h.full() || !m.assigned.equal(before) {
		a.Assigned = append([]vtop.Range{}, m.assigned...)
		m.resend = false
	}
	return a, g.item(), nil
}

// interval returns a shorter interval if the member waits for ranges, because they may be free soon.
func (g *consumerGroup) interval(v view, m *consumerMember) time.Duration {
	session, heartbeat := g.times(v)
	if heartbeat >= session { // two concurrent changes of the settings were each valid alone
		heartbeat = session / 2
	}
	if g.settled(m) {
		return heartbeat
	}
	return max(heartbeat/5, time.Millisecond)
}

// mergedHeartbeat is a heartbeat, completed with the earlier values of its member.
type mergedHeartbeat struct {
	*ConsumerHeartbeat
	subscription *consumerSubscription
	assignor     string
	rack         string
	rebalance    time.Duration
}

// merge completes a heartbeat with the known values of its member, which may be nil. It returns an error if the
// subscription is invalid or too large.
func (g *consumerGroup) merge(v view, old *consumerMember, h *ConsumerHeartbeat) (*mergedHeartbeat, error) {
	s := &mergedHeartbeat{ConsumerHeartbeat: h}
	var names []string
	pattern, size := "", memberSize{}
	g.shares = sharesLists(v.state)
	if old != nil {
		names, pattern, size = old.subscription.names, old.subscription.pattern, old.size()
		s.assignor, s.rack, s.rebalance = old.assignor, old.rack, old.rebalance
	}
	if h.Topics != nil {
		names = h.Topics
	}
	if h.Regex != nil {
		pattern = *h.Regex
	}
	if h.Epoch == consumerJoins { // for a member that joins, missing fields are empty
		names, pattern, s.assignor, s.rack = h.Topics, orEmpty(h.Regex), "", ""
	}
	if h.Assignor != nil {
		s.assignor = *h.Assignor
	}
	if h.Rack != nil {
		s.rack = *h.Rack
	}
	if h.Rebalance >= 0 {
		s.rebalance = min(h.Rebalance, g.limits.MaxRebalance)
	}
	if old != nil && h.Topics == nil && h.Regex == nil {
		s.subscription = old.subscription
		return s, nil
	}
	var err error
	if s.subscription, err = newConsumerSubscription(names, pattern); err != nil {
		return nil, err
	}
	s.subscription = g.intern(s.subscription)
	return s, g.checkRoom(size, s.size(), g.memberLimit())
}

// size returns the size of the member after this heartbeat.
func (s *mergedHeartbeat) size() memberSize {
	c := client{id: s.MemberID, instance: orEmpty(s.InstanceID), clientID: s.ClientID, clientHost: s.ClientHost,
		viewer: s.Viewer}
	m := consumerMember{client: c, rack: s.rack, assignor: s.assignor, subscription: s.subscription, classic: s.classic}
	return m.size()
}

// update stores what a member reported, and returns whether new targets are needed.
func (g *consumerGroup) update(v view, m *consumerMember, s *mergedHeartbeat) bool {
	before := *m
	defer g.recount(&before, m)
	otherView := m.viewer != s.Viewer || m.clientHost != s.ClientHost || (m.classic == nil) != (s.classic == nil)
	if m.classic != s.classic || m.viewer != s.Viewer {
		m.classic, m.viewer, g.dirty[m.id] = s.classic, s.Viewer, true
	}
	voted := m.assignor
	if m.clientID != s.ClientID || m.clientHost != s.ClientHost || m.rack != s.rack || m.assignor != s.assignor ||
		m.rebalance != s.rebalance {
		m.clientID, m.clientHost, m.rack, m.assignor, m.rebalance = s.ClientID, s.ClientHost, s.rack, s.assignor, s.rebalance
		g.dirty[m.id] = true
	}
	changed := m.subscription.key != s.subscription.key
	if changed {
		m.subscription = s.subscription
		g.dirty[m.id] = true
	}
	changed = changed || otherView && !slices.Equal(m.topics, g.lookup(m, v.state))
	if changed || m.topics == nil {
		m.topics = g.lookup(m, v.state)
	}
	return changed || m.assignor != voted && g.vote() != g.assignor
}

// recount updates the size of the group after a change of a member. Most heartbeats change no list.
func (g *consumerGroup) recount(before, m *consumerMember) {
	if before.subscription == m.subscription && before.classic == m.classic {
		g.bytes += m.cost() - before.cost()
		return
	}
	g.addSize(m.size(), 1)
	g.addSize(before.size(), -1)
}
