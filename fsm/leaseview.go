package fsm

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
)

// LeaseView checks a fence and runs its effect in one critical section (I3). docs/internals/protocol.md gives the
// reasons.
//
// Every range of the applied state has a cell with a read-write lock. The apply goroutine takes it for writing when it
// changes the range's lease or starts it. Hold takes it for reading, checks the lease, runs its function and releases
// the lock. So while a function runs, the state machine cannot apply a change of that range's lease. Conversely, apply
// waits for the functions that are running under a lease that it ends, so they must be short.
//
// Lock order: first a cell, then the locks that the function takes (the log's append lock). Never lock a cell while
// holding another lock.
type LeaseView struct {
	clock func() time.Duration

	identity atomic.Pointer[identity]
	// deadline is a reading of clock in nanoseconds. From that time on, this process leads nothing. It is 0 until it is
	// first set.
	deadline atomic.Int64

	shards [leaseShards]leaseShard
}

const leaseShards = 64

// leaseShard has the cells of some ranges. Its lock is held only to look into the map; no other lock is taken under
// it.
type leaseShard struct {
	mu    sync.RWMutex
	cells map[vtop.Range]*leaseCell
}

// leaseCell is the lease of one range in the applied state.
type leaseCell struct {
	mu sync.RWMutex
	// under mu
	lease   vtop.Lease
	started bool
}

// identity is the node name and incarnation of this process.
type identity struct {
	name        vtop.NodeName
	incarnation vtop.Incarnation
}

// NewLeaseView returns a view without cells, so that Hold refuses everything. clock must be monotonic and must not
// block. It should include the time that the machine sleeps.
func NewLeaseView(clock func() time.Duration) *LeaseView {
	v := &LeaseView{clock: clock}
	for i := range v.shards {
		v.shards[i].cells = make(map[vtop.Range]*leaseCell)
	}
	return v
}

// SetIdentity sets the node name and incarnation of this process after it was registered. Until then it neither leads
// nor follows.
func (v *LeaseView) SetIdentity(name vtop.NodeName, incarnation vtop.Incarnation) {
	v.identity.Store(&identity{name, incarnation})
}

// SetDeadline sets until when, by the view's clock, this process may lead: the time at which it sent a request that
// the metadata quorum has answered, plus the lease time. Answers may arrive out of order, so a deadline earlier than
// the present one is ignored. It never blocks.
func (v *LeaseView) SetDeadline(t time.Duration) {
	for {
		old := v.deadline.Load()
		if int64(t) <= old || v.deadline.CompareAndSwap(old, int64(t)) {
			return
		}
	}
}

// Expire ends the deadline now: this process leads nothing until the next SetDeadline. Functions that are already
// running continue.
func (v *LeaseView) Expire() { v.deadline.Store(0) }

// Deadline returns the deadline, 0 if none is set.
func (v *LeaseView) Deadline() time.Duration { return time.Duration(v.deadline.Load()) }

// Get returns the range's lease in the applied state and whether its epoch has started. The result may be outdated
// when it returns; to act under the lease, use Hold.
func (v *LeaseView) Get(r vtop.Range) (lease vtop.Lease, started bool) {
	c := v.shard(r).get(r)
	if c == nil {
		return vtop.Lease{}, false
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.lease, c.started
}

// Hold runs fn while the applied state has the lease of r at epoch e in the way that mode requires (see
// vtop.FenceMode), and returns its result. Otherwise fn does not run, and the error is a *vtop.FencedError.
//
// fn may only use memory: no I/O, no waiting for a channel, no call to Raft or Hold, and no lock under which other
// code does any of this. The state machine of the node waits for fn. Functions of one range can run concurrently. Hold
// does not allocate.
func (v *LeaseView) Hold(r vtop.Range, e vtop.Epoch, mode vtop.FenceMode, fn func() error) error {
	c := v.shard(r).get(r)
	if c == nil {
		return &vtop.FencedError{Range: r, Claimed: e, Reason: "unknown or deleted range"}
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	if reason := v.refuses(c, e, mode); reason != "" {
		return &vtop.FencedError{Range: r, Claimed: e, Applied: c.lease, Reason: reason}
	}
	return fn()
}

// refuses returns the reason why the caller may not hold a cell, or "". The caller has locked the cell.
func (v *LeaseView) refuses(c *leaseCell, e vtop.Epoch, mode vtop.FenceMode) string {
	switch {
	case c.lease.Holder == "":
		return "no lease"
	case c.lease.Epoch != e:
		return "lease moved"
	case mode == vtop.FenceCut:
		return ""
	}
	id := v.identity.Load()
	if id == nil {
		return "this process is not registered yet"
	}
	mine := c.lease.HeldBy(id.name, id.incarnation)
	switch mode {
	case vtop.FenceLead, vtop.FencePromote:
		return v.refusesHolder(c, mode, mine)
	case vtop.FenceFollow:
		if mine {
			return "the holder does not follow itself"
		}
		if !c.started {
			return "not started"
		}
		return ""
	}
	return "unknown mode"
}

func (v *LeaseView) refusesHolder(c *leaseCell, mode vtop.FenceMode, mine bool) string {
	switch {
	case !mine:
		return "held by another process"
	case mode == vtop.FenceLead && !c.started:
		return "not started"
	case mode == vtop.FencePromote && c.started:
		return "already started"
	case int64(v.clock()) >= v.deadline.Load():
		return "deadline passed"
	}
	return ""
}

func (v *LeaseView) shard(r vtop.Range) *leaseShard {
	h := binary.LittleEndian.Uint32(r.Topic[:]) ^ binary.LittleEndian.Uint32(r.Topic[12:]) ^ uint32(r.Index)*0x9e3779b1
	return &v.shards[h>>26%leaseShards]
}

func (s *leaseShard) get(r vtop.Range) *leaseCell {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.cells[r]
}

// set updates one cell to the state that is about to be published; nil means that the range was deleted. If the lease
// changes, set waits for the functions that are running under the cell; otherwise it does not wait. Only the apply
// goroutine calls it.
func (v *LeaseView) set(id vtop.Range, r *Range) {
	s := v.shard(id)
	c := s.get(id)
	switch {
	case c == nil && r == nil:
	case c == nil:
		s.mu.Lock()
		s.cells[id] = &leaseCell{lease: r.Lease, started: r.Started}
		s.mu.Unlock()
	case r == nil:
		c.mu.Lock()
		c.lease, c.started = vtop.Lease{}, false // permanently, for goroutines that have already found the cell
		c.mu.Unlock()
		s.mu.Lock()
		delete(s.cells, id)
		s.mu.Unlock()
	case c.lease != r.Lease || c.started != r.Started: // no lock needed to read: this goroutine is the only writer
		c.mu.Lock()
		c.lease, c.started = r.Lease, r.Started
		c.mu.Unlock()
	}
}
