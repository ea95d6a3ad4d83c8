package group

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// A share group (KIP-932) is a consumerGroup of the kind fsm.GroupShare. Its members have the same heartbeats, sessions
// and stored form. But they may read the same ranges, so nothing is revoked, and each gets its target immediately. The
// coordinator does not know the records: the leaders of the ranges deliver them, and store the progress.

// errShareGroup refuses a request for consumer groups.
var errShareGroup = fmt.Errorf("%w: it is a share group, whose id no consumer group can use", ErrGroupNotFound)

// errConsumerGroup refuses a request for share groups. It comes with ErrGroupNotFound.
var errConsumerGroup = errors.New("is a consumer group: choose another id for the share group, or delete that one")

// ShareHeartbeat is ConsumerHeartbeat for a member of a share group. It reads only Group, MemberID, Epoch, Rack, Topics
// and the fields of the client.
//
// Errors: those of ConsumerHeartbeat, and ErrGroupNotFound if a consumer group uses the id.
func (c coordinatorInside) ShareHeartbeat(ctx context.Context, h ConsumerHeartbeat) (ConsumerAnswer, error) {
	if err := h.asShared(); err != nil {
		return ConsumerAnswer{}, err
	}
	if err := c.checkMemory(); err != nil && h.Epoch == consumerJoins {
		return ConsumerAnswer{}, err
	}
	done, err := c.admitHeartbeat(ctx, &h)
	if err != nil {
		return ConsumerAnswer{}, err
	}
	defer done()
	var out ConsumerAnswer
	g, v, err := c.enterAny(ctx, h.Group, h.Epoch == consumerJoins)
	if isNotFound(err) {
		return out, fmt.Errorf("%w: group %q does not exist: join again", ErrUnknownMember, h.Group)
	}
	if err != nil {
		return out, err
	}
	joins := h.Epoch == consumerJoins
	err = g.update(ctx, v, inTurn(joins, done, func(g *group, v view) (item *fsm.GroupItem, err error) {
		next, err := g.asSharedLocked(v)
		if err != nil {
			return nil, err
		}
		if out, item, err = next.heartbeat(v, &h); err == nil {
			g.classic, g.consumer = nil, next
		}
		return item, err
	}))
	c.noteWrongType(h.Group, h.ClientID, h.ClientHost, err)
	return out, err
}

// noteWrongType reports a member to the status, if err refuses it for the type of its group.
func (c *Coordinator) noteWrongType(id, client, host string, err error) {
	who := queues.RefusedClient{ID: client, Host: strings.TrimPrefix(host, "/")}
	if errors.Is(err, errShareGroup) {
		c.refusals.Note(id, queues.NotConsumerGroup, who, err)
	} else if errors.Is(err, errConsumerGroup) {
		c.refusals.Note(id, queues.NotShareGroup, who, err)
	}
}

// asShared validates the heartbeat of a share consumer, and completes it. One with topics asks for the assignment.
func (h *ConsumerHeartbeat) asShared() error {
	switch {
	case h.Epoch < consumerLeaves:
		return fmt.Errorf("%w: member epoch %d: want %d or more", ErrInvalidRequest, h.Epoch, consumerLeaves)
	case h.Epoch == consumerJoins && len(h.Topics) == 0:
		return fmt.Errorf("%w: a member that joins must have a subscription", ErrInvalidRequest)
	}
	h.InstanceID, h.Regex, h.Assignor, h.Rebalance, h.Owned = nil, nil, nil, 0, rangeSet{}
	return h.check()
}

func (g *group) isShared() bool { return g.consumer != nil && g.consumer.kind == fsm.GroupShare }

// asSharedLocked returns the share group. An id without members and offsets can become one.
func (g *group) asSharedLocked(v view) (*consumerGroup, error) {
	if g.isShared() {
		return g.consumer, nil
	}
	stored, exists := v.state.Group(g.id)
	if !g.idleLocked() || exists && stored.Offsets > 0 || v.state.HasPendingOffsets(g.id) {
		return nil, fmt.Errorf("%w: %q %w", ErrGroupNotFound, g.id, errConsumerGroup)
	}
	next := newConsumerGroup(g.id, 0, &g.c.cfg.Limits)
	if next.kind = fsm.GroupShare; exists {
		next.epoch = stored.Epoch
	}
	return next, nil
}

// takeTarget is reconcile for a share group.
func (g *consumerGroup) takeTarget(m *consumerMember) {
	if !g.settled(m) {
		m.epoch, m.assigned, g.dirty[m.id] = g.newest(), m.target, true
	}
}

// deleteUnusedLocked is deleteLocked for the sweep. A leader or a restore may add progress at any time.
func (g *group) deleteUnusedLocked(st *fsm.State) *fsm.GroupItem {
	item := g.deleteLocked()
	item.Unused = feature.Enabled(feature.ShareGroups, st.Cluster().Level)
	return item
}

// isNotFound reports whether a group does not exist at all.
func isNotFound(err error) bool {
	return errors.Is(err, ErrGroupNotFound) && !errors.Is(err, errShareGroup)
}
