package group

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// Coordinator serves the groups of the slots that its process holds. All methods are safe for concurrent use.
// Answers are sent only after the replicated state has their contents.
type Coordinator struct {
	// Set once.
	cfg      Config
	log      hclog.Logger
	proposer *proposer
	ctx      context.Context
	cancel   context.CancelCauseFunc
	wg       sync.WaitGroup
	wake     wait.Signal // slots or topics have changed

	topicsMoved atomic.Bool
	bytes       atomic.Int64 // size of the members of all groups
	counts      counters
	watches     slotWatches

	mu     sync.Mutex
	groups map[string]*group
	// moved is closed and replaced when slots have moved.
	moved chan struct{}

	// Used only by run: the epochs of the loaded slots; vtop.NoEpoch if a slot is not held.
	held [fsm.GroupSlots]vtop.Epoch
	// unswept has the slots that are due to be searched for expired offsets.
	unswept [fsm.GroupSlots]bool
}

// New creates the coordinator of a registered process and starts its goroutines. Close stops them.
func New(cfg Config) (*Coordinator, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	c := &Coordinator{cfg: cfg, log: cfg.Log.Named("group"), wake: wait.NewSignal(), groups: map[string]*group{},
		moved: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	for slot := range c.held {
		c.held[slot] = vtop.NoEpoch
	}
	c.proposer = newProposer(c)
	cfg.Machine.Observe(c.observe)
	c.wake.Send()
	c.wg.Go(c.run)
	c.wg.Go(c.proposer.run)
	return c, nil
}

// Close answers all waiting requests with ErrNotCoordinator, and waits for the goroutines. Nothing is proposed
// afterwards.
func (c *Coordinator) Close() {
	c.cancel(fmt.Errorf("%w: %w", ErrNotCoordinator, vtop.ErrClosed))
	c.wg.Wait()
	for _, g := range c.inMemory() {
		g.mu.Lock()
		g.dropLocked(context.Cause(c.ctx))
		g.mu.Unlock()
	}
}

// observe is called on the apply goroutine, so it only records what has changed.
func (c *Coordinator) observe(change fsm.Change) {
	c.watches.notify(change)
	if change.Topics || change.Restored {
		c.topicsMoved.Store(true)
	}
	if len(change.Coordinators) > 0 || change.Restored || change.Nodes {
		c.mu.Lock()
		close(c.moved)
		c.moved = make(chan struct{})
		c.mu.Unlock()
	} else if !change.Topics {
		return
	}
	c.wake.Send()
}

// run loads and drops groups when slots are granted and lost, notifies consumer groups of changed topics, and
// deletes expired offsets.
func (c *Coordinator) run() {
	sweep := time.NewTicker(c.cfg.Sweep)
	defer sweep.Stop()
	var soon <-chan time.Time
	for {
		if soon == nil && slices.Contains(c.unswept[:], true) {
			soon = time.After(sweepPause)
		}
		select {
		case <-c.wake:
			c.reconcile()
			if c.topicsMoved.Swap(false) {
				c.lookAtTopics()
			}
		case <-sweep.C:
			c.sweep()
		case <-soon:
			soon = nil
			c.expire()
		case <-c.ctx.Done():
			return
		}
	}
}

// reconcile compares the loaded slots with the applied state. A new epoch for this same process is a new lease.
func (c *Coordinator) reconcile() {
	st := c.cfg.Machine.State()
	for slot := range fsm.Slot(fsm.GroupSlots) {
		l := st.Coordinator(slot)
		mine, old := l.HeldBy(c.cfg.Self, c.cfg.Incarnation), c.held[slot]
		if old != vtop.NoEpoch && (!mine || l.Epoch != old) {
			c.held[slot], c.unswept[slot] = vtop.NoEpoch, false
			c.dropSlot(slot, old)
		}
		if mine && l.Epoch != old {
			c.held[slot], c.unswept[slot] = l.Epoch, true // earlier holders may never have reached their sweep
			c.loadSlot(st, slot, l.Epoch)
		}
	}
}

// dropSlot drops the groups of a lost slot. Waiting clients get an error that makes them find the new coordinator.
func (c *Coordinator) dropSlot(slot fsm.Slot, epoch vtop.Epoch) {
	groups := slices.DeleteFunc(c.inMemory(), func(g *group) bool { return g.slot != slot || g.epoch != epoch })
	for _, g := range groups {
		g.mu.Lock()
		g.dropLocked(fmt.Errorf("%w: slot %d was lost", ErrNotCoordinator, slot))
		g.mu.Unlock()
	}
	c.log.Debug("coordinator slot lost", "slot", slot, "epoch", epoch, "groups", len(groups))
}

// loadSlot loads the groups with members into memory, so that the sessions of members that never return expire.
func (c *Coordinator) loadSlot(st *fsm.State, slot fsm.Slot, epoch vtop.Epoch) {
	loaded := 0
	for stored := range st.GroupsOf(slot) {
		if stored.Members == 0 {
			continue
		}
		g, _, err := c.lookup(stored.ID, epoch, false)
		if err != nil {
			c.log.Warn("failed to load a consumer group", "group", stored.ID, "error", err)
			continue
		}
		if g != nil {
			g.mu.Unlock()
			loaded++
		}
	}
	c.log.Debug("coordinator slot loaded", "slot", slot, "epoch", epoch, "groups", loaded)
}

// lookAtTopics notifies the consumer groups that topics have changed.
func (c *Coordinator) lookAtTopics() {
	for _, g := range c.inMemory() {
		g.mu.Lock()
		if g.gone == nil && g.consumer != nil {
			g.tickLocked(c.view())
		}
		g.mu.Unlock()
	}
}

// inMemory returns the groups that are in memory, not locked.
func (c *Coordinator) inMemory() []*group {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.groups))
}

func (c *Coordinator) view() view { return view{now: time.Now(), state: c.cfg.Machine.State()} }

// serves checks whether this process may answer requests for a slot now, and returns the epoch of its lease.
func (c *Coordinator) serves(slot fsm.Slot) (vtop.Epoch, error) {
	if err := context.Cause(c.ctx); err != nil {
		return vtop.NoEpoch, err
	}
	l := c.cfg.Machine.State().Coordinator(slot)
	switch {
	case !l.HeldBy(c.cfg.Self, c.cfg.Incarnation):
		return vtop.NoEpoch, fmt.Errorf("%w: slot %d is held by %q", ErrNotCoordinator, slot, l.Holder)
	case !c.cfg.CaughtUp():
		return vtop.NoEpoch, fmt.Errorf("%w: the node is catching up with the metadata", ErrLoading)
	case c.cfg.Clock() >= c.cfg.Machine.Leases().Deadline():
		return vtop.NoEpoch, fmt.Errorf("%w: the metadata quorum has not answered within the lease time", ErrNotAvailable)
	}
	return l.Epoch, nil
}

// awaits is serves, but if the slot has no living holder, it waits for the grant: another node may have applied
// it already and have sent the client here. It returns ErrLoading if there was no grant, because the slot may
// still be granted to this node.
func (c *Coordinator) awaits(ctx context.Context, slot fsm.Slot) (epoch vtop.Epoch, err error) {
	vacant := false
	werr := c.await(ctx, func() bool {
		epoch, err = c.serves(slot)
		vacant = errors.Is(err, ErrNotCoordinator) && c.ctx.Err() == nil && c.cfg.CaughtUp() && c.holder(slot) == ""
		return !vacant
	})
	switch {
	case werr != nil:
		return vtop.NoEpoch, werr
	case vacant:
		return vtop.NoEpoch, fmt.Errorf("%w: slot %d has no coordinator yet", ErrLoading, slot)
	}
	return epoch, err
}

// await calls done after every change of slots or nodes, until it returns true or GrantWait has passed. It
// returns an error only if ctx ends.
func (c *Coordinator) await(ctx context.Context, done func() bool) error {
	var timer *time.Timer
	for {
		c.mu.Lock()
		moved := c.moved
		c.mu.Unlock()
		if done() {
			return nil
		}
		if timer == nil {
			timer = time.NewTimer(c.cfg.GrantWait)
			defer timer.Stop()
		}
		select {
		case <-moved:
		case <-timer.C:
			return nil
		case <-c.ctx.Done():
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// holder returns the node that holds a slot and is alive; "" if this node knows of none.
func (c *Coordinator) holder(slot fsm.Slot) vtop.NodeName {
	if !c.cfg.CaughtUp() {
		return "" // the state may be older than the restart, when this node held the slot
	}
	st := c.cfg.Machine.State()
	l := st.Coordinator(slot)
	if l.Holder == c.cfg.Self {
		if l.Incarnation == c.cfg.Incarnation {
			return c.cfg.Self
		}
		return ""
	}
	n, ok := st.Node(l.Holder)
	if !ok || !l.HeldBy(n.Name, n.Incarnation) || !c.cfg.Alive(n.Name) {
		return ""
	}
	return n.Name
}

// Holder returns the node that coordinates a group, according to this node's applied state. It waits up to
// GrantWait for one that is alive. Every group id has a coordinator, even an invalid one; the coordinator then
// refuses it. Errors: ErrNotAvailable, the cause of ctx.
func (c *Coordinator) Holder(ctx context.Context, id string) (name vtop.NodeName, err error) {
	slot := fsm.GroupSlot(id)
	if err := c.await(ctx, func() bool { name = c.holder(slot); return name != "" }); err != nil {
		return "", err
	}
	if name == "" {
		return "", fmt.Errorf("%w: slot %d has no coordinator", ErrNotAvailable, slot)
	}
	return name, nil
}

func checkID(id string) error {
	if id == "" || len(id) > fsm.MaxGroupName {
		return fmt.Errorf("%w: %d bytes: want 1 to %d", ErrInvalidGroup, len(id), fsm.MaxGroupName)
	}
	return nil
}

// newMemberID returns a unique member id.
func newMemberID(prefix string) string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	h := hex.EncodeToString(b[:])
	return prefix + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
