// Package coord implements what every coordinator needs: the leases of the coordinator slots that this process holds,
// and the proposer that stores changes under those leases.
//
// All coordinators of a process must share one Slots. The state machine orders the changes of a slot by one sequence
// number (fsm.Coordinator.Sequence), so two proposers would make it refuse each other's commands.
package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/wait"
)

// After one of these errors the client retries, possibly with another coordinator. They are wrapped with details.
var (
	// ErrNotCoordinator: another process holds the slot.
	ErrNotCoordinator = errors.New("not the coordinator of this group")
	// ErrLoading: this node holds the slot or may get it, but can't answer yet. It may be overloaded.
	ErrLoading = errors.New("coordinator is loading the group")
	// ErrNotAvailable: the slot has no holder at present, or the holder can't reach the metadata quorum or is
	// overloaded.
	ErrNotAvailable = errors.New("group coordinator is not available")
)

// Config configures Slots. Fields without a default in parentheses are required.
type Config struct {
	// Self and Incarnation identify this process. It serves the slots whose leases name exactly this process (I5).
	Self        vtop.NodeName
	Incarnation vtop.Incarnation
	// Machine has the applied state and the lease deadline. Clock is the clock of that deadline.
	Machine *fsm.Machine
	Clock   func() time.Duration
	// Propose commits a command and returns after it was applied on this node, like meta.Meta's method.
	Propose func(context.Context, fsm.Command) (fsm.Outcome, error)
	// Commit (Propose) may return before the command is applied on this node. DiskLate (never) reports whether this
	// node's disk delays that.
	Commit   func(context.Context, fsm.Command) (fsm.Outcome, error)
	DiskLate func() bool
	// SlowRound (0) is the time that slow disks add to a command. It extends every wait for the metadata quorum.
	SlowRound func() time.Duration
	// Announced (none) has the grants that this node has heard of, but not applied.
	Announced *handover.Announced
	// Gate (one of its own) admits the requests of clients.
	Gate *admit.Gate
	// Fresh returns after everything that was committed before the call is applied on this node.
	Fresh func(context.Context) error
	// CaughtUp reports whether this process has applied everything that was committed when it started. Alive reports
	// whether a node is considered alive.
	CaughtUp func() bool
	Alive    func(vtop.NodeName) bool
	// Now returns the time to store with changes.
	Now func() time.Time
	// GrantWait (1 s) is how long a request waits for a slot that has lost its holder to be granted again.
	GrantWait time.Duration
	// CommitTimeout (5 s) is how long a request may wait for the metadata quorum before the client must retry.
	CommitTimeout time.Duration
	Log           hclog.Logger
}

// freshRetry is the pause before the metadata quorum is asked again.
const freshRetry = 50 * time.Millisecond

// Slots answers which coordinator slots this process may serve. It is safe for concurrent use.
type Slots struct {
	// Proposer stores the changes of all slots.
	Proposer *Proposer

	cfg    Config
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	mu sync.Mutex
	// moved is closed and replaced when slots have moved.
	moved chan struct{}
}

// Start starts the proposer of a registered process. Close stops it.
func Start(cfg Config) *Slots {
	cfg.GrantWait = cmp.Or(cfg.GrantWait, time.Second)
	cfg.CommitTimeout = cmp.Or(cfg.CommitTimeout, 5*time.Second)
	cfg.Gate = cmp.Or(cfg.Gate, admit.New(admit.Config{}))
	cfg.Announced = cmp.Or(cfg.Announced, &handover.Announced{})
	if cfg.Commit == nil {
		cfg.Commit = cfg.Propose
	}
	if cfg.SlowRound == nil {
		cfg.SlowRound = func() time.Duration { return 0 }
	}
	if cfg.DiskLate == nil {
		cfg.DiskLate = func() bool { return false }
	}
	s := &Slots{cfg: cfg, moved: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.Proposer = newProposer(s.ctx, cfg)
	cfg.Machine.Observe(s.observe)
	s.wg.Go(s.Proposer.run)
	return s
}

// Config returns the configuration with its defaults.
func (s *Slots) Config() Config { return s.cfg }

// Close ends all queued changes with ErrNotCoordinator, and waits for the proposer. Afterwards no slot is served, and
// nothing is proposed.
func (s *Slots) Close() {
	s.cancel(fmt.Errorf("%w: %w", ErrNotCoordinator, vtop.ErrClosed))
	s.wg.Wait()
}

// Moves reports whether a change of the state may have changed the holder of a slot.
func Moves(change fsm.Change) bool {
	return len(change.Coordinators) > 0 || change.Restored || change.Nodes
}

func (s *Slots) observe(change fsm.Change) {
	if Moves(change) {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(s.moved)
		s.moved = make(chan struct{})
	}
}

// Loaded has the lease epoch of each slot that one coordinator has loaded, and vtop.NoEpoch for the other slots.
type Loaded [fsm.GroupSlots]vtop.Epoch

// Reconcile updates loaded from the applied state. It calls drop for each lease that has ended, and load for each new
// one. A new epoch for this same process is a new lease. Call it after each change for which Moves is true.
func (s *Slots) Reconcile(loaded *Loaded, drop func(fsm.Slot, vtop.Epoch),
	load func(*fsm.State, fsm.Slot, vtop.Epoch)) {
	st := s.cfg.Machine.State()
	for l := range st.Coordinators() {
		mine, old := l.HeldBy(s.cfg.Self, s.cfg.Incarnation), loaded[l.Slot]
		if old != vtop.NoEpoch && (!mine || l.Epoch != old) {
			loaded[l.Slot] = vtop.NoEpoch
			drop(l.Slot, old)
		}
		if mine && l.Epoch != old {
			loaded[l.Slot] = l.Epoch
			load(st, l.Slot, l.Epoch)
		}
	}
}

// Serves checks whether this process may answer requests for a slot now, and returns the epoch of its lease.
func (s *Slots) Serves(slot fsm.Slot) (vtop.Epoch, error) {
	if err := context.Cause(s.ctx); err != nil {
		return vtop.NoEpoch, err
	}
	l := s.lease(s.cfg.Machine.State(), slot)
	switch {
	case !l.HeldBy(s.cfg.Self, s.cfg.Incarnation):
		return vtop.NoEpoch, fmt.Errorf("%w: slot %d is held by %q", ErrNotCoordinator, slot, l.Holder)
	case !s.cfg.CaughtUp():
		return vtop.NoEpoch, fmt.Errorf("%w: the node is catching up with the metadata", ErrLoading)
	case s.cfg.Clock() >= s.cfg.Machine.Leases().Deadline():
		return vtop.NoEpoch, fmt.Errorf("%w: the metadata quorum has not answered within the lease time", ErrNotAvailable)
	}
	return l.Epoch, nil
}

// lease returns the latest lease of a slot that this node knows. An announced one never names this node.
func (s *Slots) lease(st *fsm.State, slot fsm.Slot) vtop.Lease {
	if announced, ok := s.cfg.Announced.Slot(st, slot); ok {
		return announced
	}
	l := st.Coordinator(slot)
	return vtop.Lease{Holder: l.Holder, Incarnation: l.Incarnation, Epoch: l.Epoch}
}

// Await is Serves, but if the slot has no living holder, it waits for the grant: another node may have applied
// it already and have sent the client here. It returns ErrLoading if there was no grant, because the slot may
// still be granted to this node.
func (s *Slots) Await(ctx context.Context, slot fsm.Slot) (epoch vtop.Epoch, err error) {
	vacant := false
	werr := s.awaitMove(ctx, func() bool {
		epoch, err = s.Serves(slot)
		vacant = errors.Is(err, ErrNotCoordinator) && s.ctx.Err() == nil && s.cfg.CaughtUp() && s.livingHolder(slot) == ""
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

// Admit waits for the turn of a client's request that will change a slot of this process. The caller must call done
// when the change is applied, and may repeat that. A refusal is ErrLoading, after which clients pause and keep their
// coordinator.
func (s *Slots) Admit(ctx context.Context, slot fsm.Slot, r admit.Request) (done func(), err error) {
	if _, err := s.Await(ctx, slot); err != nil {
		return nil, err
	}
	ticket, err := s.cfg.Gate.Enter(ctx, r)
	if errors.Is(err, vtop.ErrOverloaded) {
		return nil, fmt.Errorf("%w: %w", ErrLoading, err)
	} else if err != nil {
		return nil, err
	}
	return sync.OnceFunc(ticket.Done), nil
}

// awaitMove calls done after every change of slots or nodes, until it returns true or GrantWait has passed. It
// returns an error only if ctx ends.
func (s *Slots) awaitMove(ctx context.Context, done func() bool) error {
	var timer *time.Timer
	for {
		s.mu.Lock()
		moved := s.moved
		s.mu.Unlock()
		if done() {
			return nil
		}
		if timer == nil {
			timer = time.NewTimer(s.cfg.GrantWait)
			defer timer.Stop()
		}
		select {
		case <-moved:
		case <-timer.C:
			return nil
		case <-s.ctx.Done():
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// livingHolder returns the node that holds a slot and is alive; "" if this node knows of none.
func (s *Slots) livingHolder(slot fsm.Slot) vtop.NodeName {
	if !s.cfg.CaughtUp() {
		return "" // the state may be older than the restart, when this node held the slot
	}
	st := s.cfg.Machine.State()
	l := s.lease(st, slot)
	if l.Holder == s.cfg.Self {
		if l.Incarnation == s.cfg.Incarnation {
			return s.cfg.Self
		}
		return ""
	}
	n, ok := st.Node(l.Holder)
	if !ok || !l.HeldBy(n.Name, n.Incarnation) || !s.cfg.Alive(n.Name) {
		return ""
	}
	return n.Name
}

// Holder returns the node that holds a slot, according to this node's applied state. It waits up to GrantWait for one
// that is alive. Errors: ErrNotAvailable, the cause of ctx.
func (s *Slots) Holder(ctx context.Context, slot fsm.Slot) (name vtop.NodeName, err error) {
	if err := s.awaitMove(ctx, func() bool { name = s.livingHolder(slot); return name != "" }); err != nil {
		return "", err
	}
	if name == "" {
		return "", fmt.Errorf("%w: slot %d has no coordinator", ErrNotAvailable, slot)
	}
	return name, nil
}

// CatchUp returns nil when everything that was committed before the call is applied, and ErrNotAvailable after
// CommitTimeout. Reads need this. A coordinator that was replaced may not know it for up to the lease
// time, and would return older values than its successor has acknowledged.
func (s *Slots) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.CommitTimeout+s.cfg.SlowRound())
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	for {
		err := s.cfg.Fresh(ctx)
		if err == nil {
			return nil
		}
		if wait.Sleep(ctx, freshRetry) != nil {
			if s.ctx.Err() != nil {
				return context.Cause(s.ctx)
			}
			return fmt.Errorf("%w: the metadata quorum does not answer: %w", ErrNotAvailable, err)
		}
	}
}

// AwaitResult waits until done delivers the result of a change, at most for CommitTimeout. After that time, the changes
// in unwanted are not proposed any more: their client will retry.
func (s *Slots) AwaitResult(ctx context.Context, done <-chan error, unwanted ...*Change) error {
	limit := s.cfg.CommitTimeout + s.cfg.SlowRound()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	if err := context.Cause(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	for _, ch := range unwanted {
		ch.abandoned.Store(true)
	}
	return fmt.Errorf("%w: %w: the metadata quorum has not committed the change within %s",
		ErrNotAvailable, vtop.ErrTimeout, limit)
}
