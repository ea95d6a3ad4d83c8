package group

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// What operators do with a share group.

// ShareDescribe is ConsumerDescribe for a share group. Any other group gets ErrGroupNotFound.
func (c coordinatorInside) ShareDescribe(ctx context.Context, id string) (out ConsumerDescription, _ error) {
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
func AssignedRanges(_ inside.Key, stored *fsm.GroupMember) []vtop.Range {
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
func (c coordinatorInside) ResetShares(ctx context.Context, id string, starts []fsm.ShareStart,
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
