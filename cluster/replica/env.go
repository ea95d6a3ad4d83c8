package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
)

// env is what all parts of an Engine share: the configuration, the table of slots, and the lifetime of goroutines.
type env struct {
	cfg     Config
	self    vtop.NodeName
	machine *fsm.Machine
	store   *storage.Store
	log     hclog.Logger
	ctx     context.Context // ends when the engine closes
	slots   *slotTable
	watches *watches
	slow    *work // ranges that need a slow step

	ready atomic.Bool // this node has caught up with the metadata

	wgMu   sync.Mutex
	closed bool
	wg     sync.WaitGroup
}

// goroutine runs fn until it returns; Close waits for it. Nothing is started once Close has begun to wait.
func (e *env) goroutine(fn func()) bool {
	e.wgMu.Lock()
	defer e.wgMu.Unlock()
	if e.closed {
		return false
	}
	e.wg.Add(1)
	go func() {
		defer e.wg.Done()
		fn()
	}()
	return true
}

func (e *env) caughtUp() bool { return e.ready.Load() }

// errBehind answers for a node that does not know yet which replicas it has, and under which leases.
func (e *env) errBehind() error {
	return fmt.Errorf("%w: node %q has not caught up with the metadata", vtop.ErrNotReady, e.self)
}

// mine finds the range and the replica of it that this node is to keep.
func (e *env) mine(st *fsm.State, r vtop.Range) (*fsm.Range, fsm.Replica, bool) {
	rg, ok := st.Range(r)
	if !ok {
		return nil, fsm.Replica{}, false
	}
	mine, ok := rg.On(e.self)
	return rg, mine, ok
}

// name is TOPIC/N for the log, or the topic's id where the metadata does not know it.
func (e *env) name(r vtop.Range) string { return e.machine.State().RangeName(r) }

func (e *env) notHere(r vtop.Range) error {
	if !e.caughtUp() {
		return e.errBehind()
	}
	if _, ok := e.machine.State().Range(r); ok {
		return fmt.Errorf("%w: node %q has no replica of range %s", vtop.ErrNotLeader, e.self, r)
	}
	return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
}

// viewOf is what the applied state says of the range, as the protocol asks it.
func (e *env) viewOf(st *fsm.State, rg *fsm.Range) protocol.View {
	return protocol.View{
		CaughtUp: e.caughtUp(), Index: st.Index(), Lease: rg.Lease, Started: rg.Started, Table: rg.Epochs, Floor: rg.Floor,
	}
}

// receiving reports whether an active repair job brings this node the replica, and has not adopted it yet: then no
// directory is made for it, what is there is left to the job, and nothing of it is served (I11).
func (e *env) receiving(st *fsm.State, rg *fsm.Range, mine fsm.Replica) bool {
	if mine.Role != fsm.Learner {
		return false
	}
	if log := e.store.Get(rg.ID); log != nil && log.ReplicaID() == mine.ID {
		return false // adopted
	}
	job, ok := st.ActiveRepair(rg.ID, e.self)
	return ok && !job.Holes && job.Step <= fsm.RepairAdopting
}

// sealStep tells the listener that a seal of r has come to a step.
func (e *env) sealStep(r vtop.Range, step SealStep) {
	if e.cfg.SealStep != nil {
		e.cfg.SealStep(r, step)
	}
}
