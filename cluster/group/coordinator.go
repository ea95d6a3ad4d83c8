package group

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/wait"
)

// Coordinator serves the groups of the slots that its process holds. All methods are safe for concurrent use.
// Answers are sent only after the replicated state has their contents.
type Coordinator struct {
	// Set once.
	cfg     Config
	log     hclog.Logger
	slots   *coord.Slots
	ctx     context.Context
	cancel  context.CancelCauseFunc
	wg      sync.WaitGroup
	wake    wait.Signal // slots or topics have changed
	crowded wait.Signal // the table of groups has grown

	topicsMoved atomic.Bool
	bytes       atomic.Int64 // size of the members of all groups
	counts      counters
	watches     slotWatches
	early       imports.Early
	refusals    queues.Refusals

	mu     sync.Mutex
	groups map[string]*group
	// inUse is the number of groups that the last eviction has left in the table.
	inUse int

	// Used only by run.
	loaded coord.Loaded
	// unswept has the slots that are due to be searched for expired offsets.
	unswept [fsm.GroupSlots]bool
}

// New creates the coordinator of a registered process and starts its goroutines. Close stops them.
func New(cfg Config) (*Coordinator, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	c := &Coordinator{cfg: cfg, log: cfg.Log.Named("group"), slots: cfg.Slots, wake: wait.NewSignal(),
		crowded: wait.NewSignal(), groups: map[string]*group{}}
	if c.slots == nil {
		c.slots = coord.Start(coord.Config{
			Self: cfg.Self, Incarnation: cfg.Incarnation, Machine: cfg.Machine, Clock: cfg.Clock, Propose: cfg.Propose,
			Fresh: cfg.Fresh, CaughtUp: cfg.CaughtUp, Alive: cfg.Alive, Now: cfg.Now, GrantWait: cfg.GrantWait,
			CommitTimeout: cfg.CommitTimeout, Log: c.log,
		})
	}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	cfg.Machine.Observe(c.observe)
	c.wake.Send()
	c.wg.Go(c.run)
	return c, nil
}

// Close answers all waiting requests with ErrNotCoordinator, and waits for the goroutines. Nothing is proposed
// afterwards. If Config.Slots is set, close those first.
func (c *Coordinator) Close() {
	c.cancel(fmt.Errorf("%w: %w", ErrNotCoordinator, vtop.ErrClosed))
	if c.cfg.Slots == nil {
		c.slots.Close()
	}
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
	if change.Topics || coord.Moves(change) {
		c.wake.Send()
	}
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
			c.slots.Reconcile(&c.loaded, c.dropSlot, c.loadSlot)
			if c.topicsMoved.Swap(false) {
				c.topicsChanged()
			}
		case <-sweep.C:
			c.sweep()
		case <-c.crowded:
			c.evictUnused()
		case <-soon:
			soon = nil
			c.expire()
		case <-c.ctx.Done():
			return
		}
	}
}

// dropSlot drops the groups of a lost slot. Waiting clients get an error that makes them find the new coordinator.
func (c *Coordinator) dropSlot(slot fsm.Slot, epoch vtop.Epoch) {
	c.unswept[slot] = false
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
	c.unswept[slot] = true // earlier holders may never have reached their sweep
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

// topicsChanged notifies the consumer groups that topics have changed.
func (c *Coordinator) topicsChanged() {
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

// Holder returns the node that coordinates a group, according to this node's applied state. It waits up to
// GrantWait for one that is alive. Every group id has a coordinator, even an invalid one; the coordinator then
// refuses it. Errors: ErrNotAvailable, the cause of ctx.
func (c *Coordinator) Holder(ctx context.Context, id string) (name vtop.NodeName, err error) {
	return c.slots.Holder(ctx, fsm.GroupSlot(id))
}

// checkMemory refuses further members while those of all groups exceed maxMemory.
func (c *Coordinator) checkMemory() error {
	if n := c.bytes.Load(); n > maxMemory {
		return fmt.Errorf("%w: members take %d bytes here, at most %d", ErrNotAvailable, n, maxMemory)
	}
	return nil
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

// Early returns the table of the groups that wait for their move from the source of an import.
func (c *Coordinator) Early() *imports.Early { return &c.early }

// Refusals returns the table of the clients that this node has kept out of a group.
func (c *Coordinator) Refusals() *queues.Refusals { return &c.refusals }
