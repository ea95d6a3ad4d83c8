package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/service/idle"
)

// A round is the deletions of one request that wait for the metadata together (I13). It ends at deleteWindow groups or
// at deleteWindowOffsets offsets. With more, the gate would refuse some of them because of the others.
const deleteWindow, deleteWindowOffsets = 500, 4096

// Delete deletes a group without members and pending offsets, and its offsets or progress.
func (c *Coordinator) Delete(ctx context.Context, id string) error {
	return c.DeleteMany(ctx, []string{id}, idle.Deletion{})[0]
}

// DeleteMany is Delete for distinct groups, which share entries of the metadata. It returns one error for each id. Once
// the coordinator is unavailable or overloaded, the remaining groups get that error without an attempt.
//
// With how.IdleFor, a group that is not idle gets idle.ErrInUse. That is checked under the lock that queues the
// deletion, so every join and commit is either seen, or ordered after the deletion.
func (c *Coordinator) DeleteMany(ctx context.Context, ids []string, how idle.Deletion) []error {
	ctx = admit.InSteps(ctx)
	errs := make([]error, len(ids))
	var stop error
	for first, end := 0, 0; first < len(ids); first = end {
		round := nextRound(c.cfg.Machine.State(), ids[first:])
		end = first + len(round)
		var wg sync.WaitGroup
		for i := first; i < end; i++ {
			if errs[i] = stop; stop == nil {
				wg.Go(func() { errs[i] = c.deleteOne(ctx, ids[i], round[i-first], how) })
			}
		}
		wg.Wait()
		for _, err := range errs[first:end] {
			if stop == nil && err != nil && (ctx.Err() != nil || unavailable(err)) {
				stop = fmt.Errorf("%w: not attempted, because an earlier deletion failed: %v", ErrNotAvailable, err)
			}
		}
	}
	return errs
}

// nextRound returns the first of some groups, which are deleted together. One that is not stored is nil.
func nextRound(st *fsm.State, ids []string) (round []*fsm.Group) {
	for offsets := 0; len(round) < min(len(ids), deleteWindow) && offsets < deleteWindowOffsets; {
		stored, ok := st.Group(ids[len(round)])
		if round = append(round, stored); ok {
			offsets += stored.Offsets
		}
	}
	return round
}

// unavailable reports whether an error is about the coordinator, and not about one group.
func unavailable(err error) bool {
	_, refused := errors.AsType[*fsm.Refusal](err)
	return !refused && (errors.Is(err, ErrNotAvailable) || errors.Is(err, ErrLoading))
}

// deleteOne deletes a group. It uses seen, which may be outdated or nil, only for the cost at the gate.
func (c *Coordinator) deleteOne(ctx context.Context, id string, seen *fsm.Group, how idle.Deletion) error {
	var now time.Time
	if how.IdleFor > 0 {
		clock, doubt := c.cfg.Expiry()
		if doubt != nil {
			return fmt.Errorf("%w: the idle time of groups is unknown: %v", ErrNotAvailable, doubt)
		}
		now = clock.Now
	}
	if seen != nil && !how.DryRun {
		done, err := c.admitAdmin(ctx, id, seen.Offsets)
		if err != nil {
			return err
		}
		defer done()
	}
	g, v, err := c.enterAny(ctx, id, false)
	if err != nil {
		return err
	}
	return g.update(ctx, v, func(g *group, _ view) (*fsm.GroupItem, error) {
		quiet := g.idleLocked() // first, so that the state has every commit that is no longer queued
		st := c.cfg.Machine.State()
		if err := g.checkDeleteLocked(st); err != nil {
			return nil, err
		}
		if how.IdleFor > 0 {
			stored, ok := st.Group(id)
			if !ok || !quiet {
				return nil, fmt.Errorf("%w: a client is joining it or committing offsets", idle.ErrInUse)
			}
			if err := idle.Check(st, stored, how.IdleFor, now); err != nil {
				return nil, err
			}
		}
		if how.DryRun {
			return nil, nil
		}
		return g.deleteLocked(), nil
	})
}

// checkDeleteLocked refuses the deletion of a group with members or pending offsets, or of one that does not exist.
func (g *group) checkDeleteLocked(st *fsm.State) error {
	if n := g.memberCount(); n > 0 {
		return fmt.Errorf("%w: %q has %d", ErrNotEmpty, g.id, n)
	}
	for o := range st.PendingOffsets(g.id) {
		return &fsm.Refusal{Code: fsm.CodePendingOffsets,
			Message: fmt.Sprintf("the open transaction of %q has offsets for group %q", o.Transaction, g.id)}
	}
	if _, ok := st.Group(g.id); !ok && g.queued == g.applied {
		return fmt.Errorf("%w: %q", ErrGroupNotFound, g.id)
	}
	return nil
}
