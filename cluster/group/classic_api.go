package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
)

// Join adds the caller to the next generation of a classic group. It waits until the other members have joined
// too, or their time to join has passed. If ctx ends, the others don't wait for the caller any longer. Joined.Err
// is an error of this package or the cause of ctx. In a consumer group with members, classicBridge answers.
func (c *Coordinator) Join(ctx context.Context, r Join) Joined {
	refused := func(err error) Joined { return Joined{Err: err, Generation: -1, MemberID: r.MemberID} }
	if err := c.checkMemory(); err != nil {
		return refused(err)
	}
	done, err := c.admit(ctx, r.request())
	if err != nil {
		return refused(err)
	}
	g, v, err := c.enter(ctx, r.Group, true)
	if errors.Is(err, errShareGroup) {
		c.noteWrongType(r.Group, r.ClientID, r.ClientHost, err)
		err = fmt.Errorf("%w: %q is a share group", ErrInconsistentProtocol, r.Group)
	}
	if err != nil {
		done()
		return refused(err)
	}
	if g.consumer != nil && g.memberCount() == 0 {
		g.emptyToClassic(v)
	}
	t, ch := g.parkLocked()
	if g.consumer != nil {
		j := classicBridge{g.consumer}.join(v, &r, newMemberID)
		g.performLocked(effects{item: g.consumer.item(), answers: []answer{{to: t, joined: &j}}})
	} else {
		g.classic.shares = sharesLists(v.state)
		g.performLocked(g.classic.join(v.now, t, &r))
	}
	g.holdLocked(func(error) { done() }) // before the wait for the other members
	g.mu.Unlock()
	a, err := g.await(ctx, t, ch)
	if err != nil {
		return refused(err)
	}
	if a.joined.MemberID == "" {
		a.joined.MemberID = r.MemberID
	}
	return *a.joined
}

// Sync returns the member's assignment in the present generation. It waits for the leader's Sync. The errors are
// the same as for Join.
func (c *Coordinator) Sync(ctx context.Context, r Sync) Synced {
	done, err := c.admit(ctx, r.request())
	if err != nil {
		return Synced{Err: err}
	}
	g, v, err := c.enter(ctx, r.Group, false)
	if err != nil {
		done()
		return Synced{Err: memberless(err)}
	}
	session := g.sessionOf(r.MemberID)
	t, ch := g.parkLocked()
	if g.consumer != nil {
		s := classicBridge{g.consumer}.sync(v, &r)
		g.performLocked(effects{answers: []answer{{to: t, synced: &s}}})
	} else {
		g.performLocked(g.classic.sync(v.now, t, &r))
	}
	g.holdLocked(func(error) { done() }) // before the wait for the leader
	g.mu.Unlock()
	a, err := g.await(ctx, t, ch)
	if err == nil && a.synced.Err == nil {
		err = c.mayConfirm(session)
	}
	if err != nil {
		return Synced{Err: err}
	}
	return *a.synced
}

// Heartbeat keeps a member of the classic protocol alive. ErrRebalance means that the member must join again.
func (c *Coordinator) Heartbeat(ctx context.Context, id string, claim Claim) error {
	g, v, err := c.enter(ctx, id, false)
	if err != nil {
		return memberless(err)
	}
	defer g.mu.Unlock()
	if g.consumer == nil {
		err = g.classic.heartbeat(v.now, claim)
	} else if err = (classicBridge{g.consumer}).heartbeat(v, claim); err == nil {
		g.downgradeLocked(v)
	}
	g.scheduleLocked()
	if err == nil {
		err = c.mayConfirm(g.sessionOf(claim.MemberID))
	}
	return err
}

// mayConfirm checks whether a member with this session timeout may get a positive answer. If another process holds the
// slot now, it got the slot after the quorum last answered this process. So it doesn't remove the member before a
// session timeout has passed since then.
func (c *Coordinator) mayConfirm(session time.Duration) error {
	lastAnswer := c.cfg.Machine.Leases().Deadline() - c.cfg.LeaseTime
	if silence := c.cfg.Clock() - lastAnswer; silence >= session {
		return fmt.Errorf("%w: the metadata quorum has not answered for %s, and the member's session timeout is %s",
			ErrNotAvailable, silence, session)
	}
	return nil
}

// Leave removes members from a group. The first result has one error per leaver, in the same order. If the group does
// not exist, each leaver is an unknown member.
func (c *Coordinator) Leave(ctx context.Context, id string, leavers []Leaver) (errs []error, err error) {
	done, err := c.admit(ctx, admit.Request{Way: admit.Joins, Subject: id, Finishes: true,
		Cost: memberCost * len(leavers)})
	if err != nil {
		return nil, err
	}
	defer done()
	err = c.update(ctx, id, false, inTurn(false, done, func(g *group, v view) (*fsm.GroupItem, error) {
		if g.consumer == nil {
			var eff effects
			errs, eff = g.classic.leave(v.now, leavers)
			g.performLocked(eff)
			return nil, nil
		}
		for _, l := range leavers {
			item, err := g.consumer.leave(l)
			errs = append(errs, err)
			if item != nil {
				g.queueLocked(item)
			}
		}
		return nil, nil
	}))
	if errors.Is(err, ErrGroupNotFound) {
		return slices.Repeat([]error{memberless(err)}, len(leavers)), nil
	}
	return errs, err
}

// sessionOf returns the session timeout of a member; 0 if the member is unknown.
func (g *group) sessionOf(id string) time.Duration {
	switch {
	case g.consumer != nil && g.consumer.members[id] != nil:
		return g.consumer.members[id].session
	case g.classic != nil && g.classic.members[id] != nil:
		return g.classic.members[id].session
	}
	return 0
}

// memberless returns ErrUnknownMember if the group does not exist.
func memberless(err error) error {
	if errors.Is(err, ErrGroupNotFound) {
		return fmt.Errorf("%w: %w", ErrUnknownMember, err)
	}
	return err
}

// parkLocked registers a caller that waits for an answer.
func (g *group) parkLocked() (ticket, <-chan answer) {
	g.lastTicket++
	ch := make(chan answer, 1)
	g.waiting[g.lastTicket] = ch
	return g.lastTicket, ch
}

// performLocked carries out the effects of an event. It queues the item, and sends the answers after the item was
// applied.
func (g *group) performLocked(eff effects) {
	if eff.made {
		g.c.counts.generations.Add(1)
	}
	if eff.item != nil {
		g.queueLocked(eff.item)
	}
	if len(eff.answers) > 0 && g.gone == nil {
		g.holdLocked(func(err error) {
			for _, a := range eff.answers {
				if ch, ok := g.waiting[a.to]; ok && err == nil {
					delete(g.waiting, a.to)
					ch <- a
				}
			}
		})
	}
	g.scheduleLocked()
}

// await waits for the answer to a ticket. If ctx ends first, the group stops waiting for this caller.
func (g *group) await(ctx context.Context, t ticket, ch <-chan answer) (answer, error) {
	select {
	case a := <-ch:
		return a, nil
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gone == nil {
		delete(g.waiting, t)
		if g.classic != nil {
			g.performLocked(g.classic.abandon(g.c.view().now, t))
		}
	}
	select {
	case a := <-ch: // the answer has just arrived
		return a, nil
	default:
		return answer{}, fmt.Errorf("%w: the caller stopped waiting: %w", vtop.ErrClosed, context.Cause(ctx))
	}
}
