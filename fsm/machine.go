package fsm

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
)

// Machine is one node's state machine: it applies the commands that Raft has committed, publishes the State, and
// updates the LeaseView. It implements raft.FSM and raft.BatchingFSM (fsm.go, snapshot.go).
type Machine struct {
	log     hclog.Logger
	onFault func(*Fault)
	leases  *LeaseView
	clock   func() time.Duration
	state   atomic.Pointer[State]
	// moments are the states that StateAt waits for.
	moments moments
	// busy is a time.Duration: see Busy.
	busy atomic.Int64

	mu        sync.Mutex
	observers []func(Change)
	// moved is closed and replaced after each publication.
	moved chan struct{}
}

// Options configure a Machine.
type Options struct {
	// Clock is a monotonic clock for the lease deadline. If nil, the time since New is used, which does not include the
	// time that the machine sleeps.
	Clock func() time.Duration
	// OnFault ends the process. It is called on the apply goroutine; the machine panics if it is nil or returns.
	OnFault func(*Fault)
	// Log may be nil.
	Log hclog.Logger
}

// Change describes how the State that was just published differs from the previous one.
type Change struct {
	// Index is the State's.
	Index uint64
	// Ranges lists the ranges that changed in any way, in order. This includes created and deleted ranges, and changes of
	// the segment catalogue or the topic's settings. The slice is shared: do not write to it.
	Ranges []vtop.Range
	// FloorsOnly says that all commands were ReportFloors, or UpdateShares, which changes no range. Each range that is
	// written to has a floor every second.
	FloorsOnly bool
	// Topics says that topics changed. Nodes says that nodes or the cluster changed, including a pause of healing.
	// Repairs says that repair jobs or targets changed.
	Topics, Nodes, Repairs bool
	// Coordinators lists the slots whose lease changed. Groups lists the groups whose header, members or offsets changed,
	// including deleted groups and those that lost the offsets of a deleted topic. Both are in order and shared: do not
	// write to them.
	Coordinators []Slot
	Groups       []string
	// Transactions lists the transactional ids that changed or were removed. Markers lists the ranges that got a due
	// marker, which alone does not put them in Ranges. Both are in order and shared: do not write to them.
	Transactions []string
	Markers      []vtop.Range
	// Restored says that the State came from a snapshot, so anything may have changed. Ranges then lists only the ranges
	// whose lease changed.
	Restored bool
	// Backups says that State.Backups or the hidden topics changed. Restore says that a restore began or ended.
	Backups, Restore bool
}

// New returns a machine with an empty state.
func New(opt Options) *Machine {
	if opt.Clock == nil {
		start := time.Now()
		opt.Clock = func() time.Duration { return time.Since(start) }
	}
	if opt.Log == nil {
		opt.Log = hclog.NewNullLogger()
	}
	m := &Machine{log: opt.Log.Named("fsm"), onFault: opt.OnFault, leases: NewLeaseView(opt.Clock),
		clock: opt.Clock, moved: make(chan struct{})}
	m.state.Store(NewState())
	m.moments.lowest.Store(noMoment)
	return m
}

// State returns the last published state. It never blocks.
func (m *Machine) State() *State { return m.state.Load() }

// Leases returns the lease view.
func (m *Machine) Leases() *LeaseView { return m.leases }

// Applied is the index of the last command applied: State().Index(). Raft's own entries (barriers, no-ops,
// configurations) never reach a state machine and do not count. So to find out whether it has caught up, a node asks
// the Raft leader for the leader's Applied after a barrier; an index from Raft would be wrong.
func (m *Machine) Applied() uint64 { return m.State().Index() }

// Busy is the time that this machine has spent on applying Raft's entries, except leases, epochs and floors.
func (m *Machine) Busy() time.Duration { return time.Duration(m.busy.Load()) }

// WaitApplied returns nil when the command at index has been applied and published, or the cause of ctx. index must be
// that of a command (Outcome.Index) or another node's Applied. With the index of one of Raft's own entries, it may
// wait forever.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		moved := m.moved
		m.mu.Unlock()
		if m.Applied() >= index {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Observe registers fn, which is called on the apply goroutine after each publication, in order. The state machine
// waits for fn, so it must copy what it needs, enqueue it without blocking, and return. Observers cannot be removed.
func (m *Machine) Observe(fn func(Change)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers = append(m.observers, fn)
}

// ApplyCommands applies commands as if Raft had committed them one by one from index on. Tests of other packages use
// it; the code is the same as for Raft's entries. It must not be called concurrently.
func (m *Machine) ApplyCommands(index uint64, cmds ...Command) []Outcome {
	d := newDraft(m.State())
	outs := make([]Outcome, len(cmds))
	for i, cmd := range cmds {
		d.s = m.moments.before(index+uint64(i), d.s)
		outs[i] = d.run(index+uint64(i), cmd)
	}
	m.publish(d.s, d.change())
	return outs
}

// publish updates the cells of the changed ranges, then publishes the state. In this order, nobody can hold a lease
// that the published state no longer has. A batch of entries or a snapshot updates a cell once, to its final value.
func (m *Machine) publish(s *State, c Change) {
	if !c.FloorsOnly { // floors change no lease
		for _, id := range c.Ranges {
			r, _ := s.Range(id) // nil if the range was deleted
			m.leases.set(id, r)
		}
	}
	m.state.Store(s)
	m.moments.published(s)
	m.mu.Lock()
	close(m.moved)
	m.moved = make(chan struct{})
	observers := m.observers
	m.mu.Unlock()
	for _, fn := range observers {
		fn(c)
	}
}

// Replace publishes a state that did not result from applying commands: a snapshot. A cell changes if its lease
// differs from the one in the previous state; the same holder with a higher epoch is another lease. Like
// ApplyCommands, it must not be called concurrently.
func (m *Machine) Replace(s *State) {
	m.publish(s, Change{Index: s.index, Ranges: leaseDifference(m.State(), s), Topics: true, Nodes: true, Repairs: true,
		Restored: true})
}

// leaseDifference lists the ranges that exist in only one of two states, or whose lease differs.
func leaseDifference(from, to *State) []vtop.Range {
	var out []vtop.Range
	for r := range from.Ranges() {
		if now, ok := to.Range(r.ID); !ok || now.Lease != r.Lease || now.Started != r.Started {
			out = append(out, r.ID)
		}
	}
	for r := range to.Ranges() {
		if _, ok := from.Range(r.ID); !ok {
			out = append(out, r.ID)
		}
	}
	return out
}
