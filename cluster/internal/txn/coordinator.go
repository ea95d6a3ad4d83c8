// Package txn is the transaction coordinator. It serves the transactional ids of the slots that its process holds.
//
// All rules are in the state machine (fsm.TransactionChange), so a new holder of a slot has nothing to load or resume.
// The coordinator proposes what clients ask for, and adds what a state machine cannot have: timers, and two guards for
// the first generation of the protocol, whose requests don't name their transaction.
package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/wait"
)

// Requests fail with one of these errors, with one of package coord, or with the *fsm.Refusal of an applied entry.
var (
	// ErrLeaderBehind: a range's leader may not know yet that the producer's last transaction has ended. Retry.
	ErrLeaderBehind = errors.New("the previous transaction is not complete")
	// ErrLateEnding: the request may be a delayed copy of an earlier one. The client must repeat it on a new connection.
	ErrLateEnding = errors.New("the request to end a transaction came over an old connection")
)

// Config configures a Coordinator. Fields without a default in parentheses are required.
type Config struct {
	// Slots are shared with the other coordinators of the process.
	Slots *coord.Slots
	// WaitApplied returns nil when another node has applied the entry with the given index.
	WaitApplied func(ctx context.Context, node vtop.NodeName, index uint64) error
	// Expiry returns the time for deciding which ids have expired, or the reason why none may expire now.
	Expiry func() (wallclock.Reading, error)
	// Retention (7 days) is how long an id without an open transaction is kept after its last use.
	Retention time.Duration
	Log       hclog.Logger
}

// Coordinator serves transactional producers. It is safe for concurrent use. It answers only after the replicated state
// has the effect of a request.
type Coordinator struct {
	// Set once.
	cfg     Config
	slots   *coord.Slots
	machine *fsm.Machine
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	// moved signals that slots have moved, changed that transactions have changed.
	moved, changed wait.Signal

	connections connections

	commits, aborts, timeouts atomic.Uint64
}

// Stats counts the transactions that a Coordinator has ended. A client's repeated request counts again.
type Stats struct{ Commits, Aborts, Timeouts uint64 }

// Stats returns the counts since the start.
func (c *Coordinator) Stats() Stats {
	return Stats{c.commits.Load(), c.aborts.Load(), c.timeouts.Load()}
}

// Start starts the timers of a coordinator. Close stops them.
func Start(cfg Config) *Coordinator {
	cfg.Retention = cmp.Or(cfg.Retention, 7*24*time.Hour)
	ctx, cancel := context.WithCancel(context.Background())
	c := &Coordinator{cfg: cfg, slots: cfg.Slots, machine: cfg.Slots.Config().Machine, cancel: cancel,
		moved: wait.NewSignal(), changed: wait.NewSignal(), connections: connections{newest: map[string]connection{}}}
	c.machine.Observe(c.observe)
	c.moved.Send()
	c.changed.Send()
	c.wg.Go(func() { c.run(ctx) })
	return c
}

// Close waits for the timers to stop. Close the Slots first, which ends all requests.
func (c *Coordinator) Close() {
	c.cancel()
	c.wg.Wait()
}

// Holder returns the node that coordinates a transactional id: see coord.Slots.Holder.
func (c *Coordinator) Holder(ctx context.Context, id string) (vtop.NodeName, error) {
	return c.slots.Holder(ctx, fsm.TransactionSlot(id))
}

// Init gives a client the transactional id, aborts its open transaction, and fences all earlier producers. had is the
// producer that the client had before; zero if it has just started.
func (c *Coordinator) Init(ctx context.Context, id string, had fsm.Producer, timeoutMS int32) (fsm.Producer, error) {
	epoch, err := c.slots.Await(ctx, fsm.TransactionSlot(id))
	if err != nil {
		return fsm.Producer{}, err
	}
	p, err := c.propose(ctx, epoch, &fsm.TransactionChange{Action: fsm.TransactionInit,
		Writer: fsm.Writer{ID: id, Producer: had}, TimeoutMS: timeoutMS})
	return p, c.retryWhenFull(err)
}

// AddRanges adds ranges to a producer's transaction, and opens one if none is open. connected is when the client's
// connection was opened.
func (c *Coordinator) AddRanges(ctx context.Context, w fsm.Writer, ranges []vtop.Range, connected time.Time) error {
	err := c.add(ctx, &fsm.TransactionChange{Action: fsm.TransactionAdd, Writer: w, Ranges: ranges}, connected)
	if err == nil {
		return c.confirm(ctx, w.Producer, ranges)
	}
	total := len(ranges)
	if t, ok := c.machine.State().Transaction(w.ID); ok && t.Open != nil {
		total += len(t.Open.Ranges)
	}
	if total > fsm.MaxTransactionRanges {
		return err
	}
	return c.retryWhenFull(err)
}

// AddGroup lets a producer's transaction commit offsets of a group, and opens one if none is open.
func (c *Coordinator) AddGroup(ctx context.Context, w fsm.Writer, group string, connected time.Time) error {
	return c.add(ctx, &fsm.TransactionChange{Action: fsm.TransactionAdd, Writer: w, GroupSlots: 1 << fsm.GroupSlot(group)},
		connected)
}

func (c *Coordinator) add(ctx context.Context, change *fsm.TransactionChange, connected time.Time) error {
	epoch, err := c.slots.Await(ctx, fsm.TransactionSlot(change.ID))
	if err != nil {
		return err
	}
	if t, ok := c.machine.State().Transaction(change.ID); ok && t.Producer == change.Producer {
		c.connections.used(t, connected)
	}
	_, err = c.propose(ctx, epoch, change)
	return err
}

// End commits or aborts a producer's transaction, and returns the producer with which the client continues.
func (c *Coordinator) End(ctx context.Context, w fsm.Writer, commit bool, connected time.Time) (fsm.Producer, error) {
	epoch, err := c.slots.Await(ctx, fsm.TransactionSlot(w.ID))
	if err != nil {
		return fsm.Producer{}, err
	}
	change := &fsm.TransactionChange{Action: fsm.TransactionAbort, Writer: w}
	count := &c.aborts
	if commit {
		change.Action, count = fsm.TransactionCommit, &c.commits
	}
	st := c.machine.State()
	if t, ok := st.Transaction(w.ID); ok && !w.Implicit {
		if t.Producer == w.Producer && c.connections.late(st, t, connected) {
			return fsm.Producer{}, fmt.Errorf("%w: transactional id %q", ErrLateEnding, w.ID)
		}
		change.Number = t.Number // so that it cannot end a transaction that opens after this check
	}
	next, err := c.propose(ctx, epoch, change)
	if err == nil {
		count.Add(1)
	}
	return next, err
}

// Read returns a state with every change that was committed before the call. Use Serves to find out which of its ids
// this process may report.
func (c *Coordinator) Read(ctx context.Context) (*fsm.State, error) {
	if err := c.slots.CatchUp(ctx); err != nil {
		return nil, err
	}
	return c.machine.State(), nil
}

// Serves returns nil if this process may answer for the transactional ids of a slot.
func (c *Coordinator) Serves(slot fsm.Slot) error {
	_, err := c.slots.Serves(slot)
	return err
}

// propose returns the result of a change after it was applied.
func (c *Coordinator) propose(ctx context.Context, epoch vtop.Epoch, change *fsm.TransactionChange) (fsm.Producer,
	error) {
	leave, err := c.slots.Admit(ctx, fsm.TransactionSlot(change.ID), c.request(change))
	if err != nil {
		return fsm.Producer{}, err
	}
	defer leave()
	done := make(chan error, 1)
	queued := &coord.Change{Item: fsm.GroupItem{Epoch: epoch, Transaction: change}, Urgent: true,
		Done: func(err error) { done <- err }}
	if err = c.slots.Proposer.Add(queued); err == nil {
		err = c.slots.AwaitResult(ctx, done, queued)
	}
	if err == nil {
		return queued.Result.Producer, nil
	}
	if r, refused := errors.AsType[*fsm.Refusal](err); refused && coord.LeaseLost(r) {
		err = fmt.Errorf("%w: %s", coord.ErrNotCoordinator, r.Message)
	}
	return fsm.Producer{}, err
}

// request describes a change to the gate. An ending is never refused, because consumers wait for it.
func (c *Coordinator) request(change *fsm.TransactionChange) admit.Request {
	r := admit.Request{Way: admit.Transactions, Subject: change.ID, Cost: len(change.Ranges)}
	if change.Action == fsm.TransactionCommit || change.Action == fsm.TransactionAbort {
		r.Finishes = true
		if t, ok := c.machine.State().Transaction(change.ID); ok && t.Open != nil {
			r.Cost = 2 * len(t.Open.Ranges) // a marker becomes due in each, and is reported
		}
	}
	return r
}

// retryWhenFull makes the refusal at a limit of the cluster temporary, because the client did nothing wrong.
func (c *Coordinator) retryWhenFull(err error) error {
	if r, refused := errors.AsType[*fsm.Refusal](err); refused && r.Code == fsm.CodeLimit {
		c.cfg.Log.Warn("refusing a transactional producer at a limit", "reason", r.Message)
		return fmt.Errorf("%w: %s", coord.ErrNotAvailable, r.Message)
	}
	return err
}
