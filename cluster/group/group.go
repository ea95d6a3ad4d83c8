package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/fsm"
)

// view is the time and the applied state at an event.
type view struct {
	now   time.Time
	state *fsm.State
}

// group is a group in the memory of its coordinator, in one epoch of the slot's lease.
type group struct {
	// Set once.
	c     *Coordinator
	id    string
	slot  fsm.Slot
	epoch vtop.Epoch

	committing queuedCommits

	mu sync.Mutex
	// Protected by mu.
	// gone is the reason why the group was dropped; nil if it was not.
	gone error
	// Exactly one of the two is set.
	classic  *classicGroup
	consumer *consumerGroup
	// waiting are the callers of Join and Sync without an answer.
	waiting    map[ticket]chan answer
	lastTicket ticket
	// queued is the number of items with a header or members that were passed to the proposer, and applied the
	// number of those that are finished. held are answers that wait for queued items.
	queued, applied uint64
	held            []heldAnswer
	// timer fires at timerAt. muted: it fired while the coordinator could not serve.
	timer   *time.Timer
	timerAt time.Time
	muted   bool
	counted int // of the coordinator's bytes
	// rebalancingSince is zero unless the group is rebalancing. tracked is queued+1 at the last look at a consumer group.
	rebalancingSince time.Time
	tracked          uint64
}

// heldAnswer is sent when the number of applied items has reached after.
type heldAnswer struct {
	after uint64
	send  func(error)
}

// lookup returns the group, locked, in this epoch of the slot's lease. If it is not in memory, it is loaded from
// the applied state. If it does not exist, it is created if create is set; otherwise the result is nil.
func (c *Coordinator) lookup(id string, epoch vtop.Epoch, create bool) (*group, view, error) {
	for {
		v := c.view()
		c.mu.Lock()
		g := c.groups[id]
		if g == nil {
			_, stored := v.state.Group(id)
			if !stored && !create {
				c.mu.Unlock()
				return nil, v, nil
			}
			if err := c.admitLocked(stored); err != nil {
				c.mu.Unlock()
				return nil, v, err
			}
			g = &group{c: c, id: id, slot: fsm.GroupSlot(id), epoch: epoch, waiting: map[ticket]chan answer{}}
			c.groups[id] = g
			g.mu.Lock() // does not block, because no other goroutine has the group yet
			c.mu.Unlock()
			// Read the state again. From now on no item of this group can be in the proposer's queue.
			v = c.view()
			g.loadLocked(v)
			return g, v, nil
		}
		c.mu.Unlock()
		g.mu.Lock()
		switch {
		case g.epoch != epoch: // queued items with the old epoch will be refused
			g.dropLocked(fmt.Errorf("%w: the slot was granted again", ErrNotCoordinator))
		case g.gone == nil:
			return g, v, nil
		case g.queued != g.applied:
			g.mu.Unlock()
			return nil, v, fmt.Errorf("%w: earlier changes of the group are not committed yet", ErrLoading)
		}
		g.mu.Unlock()
		c.forget(g)
	}
}

func (c *Coordinator) forget(g *group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.groups[g.id] == g {
		delete(c.groups, g.id)
	}
}

// enter is lookup for requests: it waits until this process may serve the group, and returns ErrGroupNotFound if
// the group does not exist and create is not set, or if it is a share group.
func (c *Coordinator) enter(ctx context.Context, id string, create bool) (*group, view, error) {
	g, v, err := c.enterAny(ctx, id, create)
	if err == nil && g.isShared() {
		g.mu.Unlock()
		return nil, v, errShareGroup
	}
	return g, v, err
}

// enterAny is enter for groups of all kinds.
func (c *Coordinator) enterAny(ctx context.Context, id string, create bool) (*group, view, error) {
	if err := checkID(id); err != nil {
		return nil, view{}, err
	}
	epoch, err := c.slots.Await(ctx, fsm.GroupSlot(id))
	if err != nil {
		return nil, view{}, err
	}
	g, v, err := c.lookup(id, epoch, create)
	if err == nil && g == nil {
		err = fmt.Errorf("%w: %q", ErrGroupNotFound, id)
	}
	return g, v, err
}

// update calls fn with the locked group, queues the item that fn returns, if any, and waits until all queued
// items of the group are applied. If fn returns an error, it must not have changed anything.
func (c *Coordinator) update(ctx context.Context, id string, create bool,
	fn func(*group, view) (*fsm.GroupItem, error)) error {
	g, v, err := c.enter(ctx, id, create)
	if err != nil {
		return err
	}
	return g.update(ctx, v, fn)
}

// update is Coordinator.update for a group that is locked. It unlocks it.
func (g *group) update(ctx context.Context, v view, fn func(*group, view) (*fsm.GroupItem, error)) error {
	item, err := fn(g, v)
	if err != nil {
		g.mu.Unlock()
		return err
	}
	if item != nil {
		g.queueLocked(item)
	}
	done := make(chan error, 1)
	g.holdLocked(func(err error) { done <- err })
	g.scheduleLocked()
	g.mu.Unlock()
	return g.c.slots.AwaitResult(ctx, done)
}

// loadLocked loads the group from the applied state. A group that does not exist starts empty.
func (g *group) loadLocked(v view) {
	limits := &g.c.cfg.Limits
	stored, ok := v.state.Group(g.id)
	switch {
	case !ok:
		g.classic = newClassicGroup(g.id, limits, newMemberID)
	case stored.Kind != fsm.GroupClassic:
		consumer, err := loadConsumerGroup(stored, v.state.Members(g.id), v, limits)
		if err != nil {
			g.c.log.Error("failed to load some members of a consumer group: they must join again", "group", g.id, "error", err)
		}
		g.consumer = consumer
	default:
		g.classic = loadClassicGroup(stored, v.state.Members(g.id), v.now, limits, newMemberID)
	}
	g.scheduleLocked()
}

// emptyToClassic converts a consumer group without members. Its generations continue from its epoch.
func (g *group) emptyToClassic(v view) {
	m := newClassicGroup(g.id, &g.c.cfg.Limits, newMemberID)
	stored, ok := v.state.Group(g.id)
	m.generation, m.stored = g.consumer.epoch, ok || g.queued > 0 // queued items count too
	if ok {
		m.generation = max(m.generation, stored.Epoch)
	}
	m.assigned = m.generation
	g.classic, g.consumer = m, nil
}

// queueLocked passes an item with a header or members to the proposer. If that fails, the group is dropped.
func (g *group) queueLocked(item *fsm.GroupItem) {
	item.Group, item.Epoch = g.id, g.epoch
	shareLists(g.c.cfg.Machine.State(), item)
	if err := g.propose(&coord.Change{Item: *item, Ordered: true, Urgent: true}, g.itemDone); err != nil {
		g.dropLocked(translate(err))
		return
	}
	g.queued++
}

// propose queues a change of this group. done receives its result as an error of this package.
func (g *group) propose(ch *coord.Change, done func(error)) error {
	ch.Owner = g
	ch.Done = func(err error) {
		if r, ok := errors.AsType[*fsm.Refusal](err); ok && r.Code == fsm.CodeLimit && g.clusterFull() {
			done(fmt.Errorf("%w: %s", ErrNoRoom, r.Message))
			return
		}
		done(translate(err))
	}
	return g.c.slots.Proposer.Add(ch)
}

// clusterFull reports whether a limit of all groups together explains that a change of this group was refused.
func (g *group) clusterFull() bool {
	state := g.c.cfg.Machine.State()
	_, exists := state.Group(g.id)
	return !exists || state.GroupBytes() > fsm.MaxGroupState-fsm.MaxGroupState/16 // no change adds more than a 16th
}

// Dropped implements coord.Owner.
func (g *group) Dropped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.gone != nil
}

// itemDone receives the result of the oldest queued item.
func (g *group) itemDone(err error) {
	g.mu.Lock()
	g.applied++
	switch {
	case g.gone != nil:
		if g.queued == g.applied {
			defer g.c.forget(g)
		}
	case err != nil:
		g.dropLocked(err)
	default:
		for len(g.held) > 0 && g.held[0].after <= g.applied {
			g.held[0].send(nil)
			g.held = g.held[1:]
		}
	}
	g.mu.Unlock()
}

// holdLocked calls send when everything that was queued so far is applied, possibly immediately. send must not
// block.
func (g *group) holdLocked(send func(error)) {
	switch {
	case g.gone != nil:
		send(g.gone)
	case g.queued == g.applied:
		send(nil)
	default:
		g.held = append(g.held, heldAnswer{g.queued, send})
	}
}

// dropLocked drops the group from memory, so that the next request loads it from the applied state. All waiting
// clients must retry.
func (g *group) dropLocked(why error) {
	if g.gone != nil {
		return
	}
	if !errors.Is(why, ErrNotCoordinator) {
		g.c.log.Warn("dropping a consumer group from memory", "group", g.id, "error", why)
	}
	g.gone = why
	if g.timer != nil {
		g.timer.Stop()
	}
	g.c.bytes.Add(-int64(g.counted))
	g.counted = 0
	for _, h := range g.held {
		h.send(why)
	}
	for t, ch := range g.waiting {
		ch <- answer{to: t, joined: &Joined{Err: why, Generation: -1}, synced: &Synced{Err: why}}
	}
	g.held, g.waiting = nil, nil
	if g.queued == g.applied {
		g.c.forget(g)
	}
}

// scheduleLocked follows every event. It sets the timer for the next call of tick.
func (g *group) scheduleLocked() {
	if g.gone != nil {
		return
	}
	g.trackRebalanceLocked()
	var at time.Time
	bytes := 0
	if g.consumer != nil {
		at, bytes = g.consumer.next, g.consumer.bytes
	} else {
		at, bytes = g.classic.next, g.classic.bytes
	}
	g.c.bytes.Add(int64(bytes - g.counted))
	g.counted = bytes
	if at.IsZero() || !g.timerAt.IsZero() && !at.Before(g.timerAt) {
		return // the timer fires early enough and is set again then
	}
	g.setTimerLocked(at)
}

func (g *group) setTimerLocked(at time.Time) {
	g.timerAt = at
	if g.timer == nil {
		g.timer = time.AfterFunc(time.Until(at), g.onTimer)
		return
	}
	g.timer.Reset(time.Until(at))
}

func (g *group) onTimer() {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.c.view()
	if g.gone != nil || g.timerAt.IsZero() || v.now.Before(g.timerAt) {
		return
	}
	late := v.now.Sub(g.timerAt) > lateTimer
	g.timerAt = time.Time{}
	if epoch, err := g.c.slots.Serves(g.slot); err != nil || epoch != g.epoch {
		g.muted = true
		g.setTimerLocked(v.now.Add(mutedPause))
		return
	}
	if late || g.muted {
		g.muted = false
		g.rearmLocked(v)
		return
	}
	g.tickLocked(v)
}

// rearmLocked restarts the timers of the members, because no heartbeats could be received for a while.
func (g *group) rearmLocked(v view) {
	if g.consumer != nil {
		g.consumer.rearm(v)
	} else {
		g.classic.rearm(v.now)
	}
	g.scheduleLocked()
}

func (g *group) tickLocked(v view) {
	if g.consumer == nil {
		g.performLocked(g.classic.tick(v.now))
		return
	}
	if item := g.consumer.tick(v); item != nil {
		g.queueLocked(item)
	}
	g.scheduleLocked()
}
