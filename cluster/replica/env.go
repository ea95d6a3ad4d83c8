package replica

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/tierread"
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
	agenda  *agenda
	watches *watches
	tier    *tierread.Reader
	slow    *work // ranges that need a slow step

	ready atomic.Bool // this node has caught up with the metadata

	wgMu   sync.Mutex
	closed bool
	wg     sync.WaitGroup
}

// goroutine runs fn in a goroutine that Close waits for. Once Close is waiting, it starts nothing and returns false.
func (e *env) goroutine(fn func()) bool {
	e.wgMu.Lock()
	defer e.wgMu.Unlock()
	if e.closed {
		return false
	}
	e.wg.Go(fn)
	return true
}

func (e *env) caughtUp() bool { return e.ready.Load() }

// errBehind is the error of a node that does not know its replicas and leases yet.
func (e *env) errBehind() error {
	return fmt.Errorf("%w: node %q has not caught up with the metadata", vtop.ErrNotReady, e.self)
}

// proposeTime limits one proposal.
const proposeTime = 5 * time.Second

// propose proposes a command. It returns a refusal of the whole command as an error.
func (e *env) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTime)
	defer cancel()
	out, err := e.cfg.Propose(ctx, cmd)
	return out, cmp.Or(err, out.Err())
}

// activeLeaderships yields the leaderships of the active slots: see agenda.
func (e *env) activeLeaderships(yield func(*leadership) bool) {
	for _, s := range e.agenda.slots() {
		if ld := s.leading.Load(); ld != nil && !yield(ld) {
			return
		}
	}
}

// mine returns the range and this node's replica of it.
func (e *env) mine(st *fsm.State, r vtop.Range) (*fsm.Range, fsm.Replica, bool) {
	rg, ok := st.Range(r)
	if !ok {
		return nil, fsm.Replica{}, false
	}
	mine, ok := rg.On(e.self)
	return rg, mine, ok
}

// name returns the range as orders/0, or with the topic id if the metadata does not have the topic.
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

// viewOf converts the applied state of a range to a protocol.View.
func (e *env) viewOf(st *fsm.State, rg *fsm.Range) protocol.View {
	return protocol.View{
		CaughtUp: e.caughtUp(), Index: st.Index(), Lease: rg.Lease, Started: rg.Started, Table: rg.Epochs, Floor: rg.Floor,
	}
}

// receiving reports whether an active repair job is copying the replica to this node and has not yet installed
// ("adopted") the copy. Until then, the engine does not create, change or serve the replica's directory (I11).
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

// sealStep calls Config.SealStep if it is set.
func (e *env) sealStep(r vtop.Range, step SealStep) {
	if e.cfg.SealStep != nil {
		e.cfg.SealStep(r, step)
	}
}
