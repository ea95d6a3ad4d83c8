package group

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/imports"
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
func (c *Coordinator) ShareHeartbeat(ctx context.Context, h ConsumerHeartbeat) (ConsumerAnswer, error) {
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

// What operators do with a share group.

// ShareDescribe is ConsumerDescribe for a share group. Any other group gets ErrGroupNotFound.
func (c *Coordinator) ShareDescribe(ctx context.Context, id string) (out ConsumerDescription, _ error) {
	g, v, err := c.enterAny(ctx, id, false)
	if err != nil {
		return out, err
	}
	err = g.update(ctx, v, func(g *group, _ view) (*fsm.GroupItem, error) {
		if !g.isShared() {
			return nil, fmt.Errorf("%w: %q is not a share group", ErrGroupNotFound, id)
		}
		out = g.consumer.describe()
		return nil, nil
	})
	if err != nil {
		return ConsumerDescription{}, err
	}
	return out, nil
}

// AssignedRanges returns the ranges of a stored member of a share group, in order. It returns none for an invalid one.
func AssignedRanges(stored *fsm.GroupMember) []vtop.Range {
	m, err := loadConsumerMember(stored)
	if err != nil {
		return nil
	}
	return m.assigned
}

// ResetShares replaces the progress of a share group without members: in all given ranges, or after an error in none.
// Each range may appear once. With create, an unused id becomes a share group.
//
// Errors: ErrGroupNotFound, ErrNotEmpty, imports.ErrNotMoved, an fsm refusal, and those of ConsumerDescribe.
func (c *Coordinator) ResetShares(ctx context.Context, id string, starts []fsm.ShareStart,
	create bool) error {
	level := c.cfg.Machine.State().Cluster().Level
	if err := feature.Require(feature.ShareResets, level, "changing the offsets of a share group"); err != nil {
		return &fsm.Refusal{Code: fsm.CodeLevel, Message: err.Error()}
	}
	done, err := c.admitAdmin(ctx, id, len(starts))
	if err != nil {
		return err
	}
	defer done()
	g, v, err := c.enterAny(ctx, id, create && len(starts) > 0)
	if err != nil {
		return err
	}
	return g.update(ctx, v, func(g *group, v view) (*fsm.GroupItem, error) {
		if !create && !g.isShared() {
			return nil, fmt.Errorf("%w: %q is not a share group", ErrGroupNotFound, id)
		}
		next, err := g.asSharedLocked(v)
		if err != nil {
			return nil, err
		}
		if n := len(next.members); n > 0 {
			return nil, fmt.Errorf("%w: %q has %d", ErrNotEmpty, id, n)
		}
		for _, s := range starts {
			if err := imports.CheckMoved(v.state, id, s.Range.Topic); err != nil {
				return nil, err
			}
		}
		if err := (&fsm.GroupItem{Group: id, Epoch: g.epoch, Starts: starts}).Check(); err != nil || len(starts) == 0 {
			return nil, err
		}
		g.classic, g.consumer, next.headerDirty = nil, next, true
		item := next.item()
		item.Starts = starts
		return item, nil
	})
}
