package txn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/fsm"
)

const (
	// scanPause is the time between two looks at the open transactions. A timeout is never early, and at most two pauses
	// late. Without an open transaction, nothing is scanned.
	scanPause = 250 * time.Millisecond
	// sweepPause is the time between two searches for expired ids.
	sweepPause = time.Minute
	// maxQueued limits the changes that one scan or sweep queues, so that clients' requests still fit (I13).
	maxQueued = 5000
)

// opening identifies an open transaction.
type opening struct {
	producerID int64
	number     uint64
}

// timer is the timeout of one open transaction. Every node has one, so a move of the slot does not restart it.
type timer struct {
	// since is when this node first saw the transaction, on the monotonic clock.
	since time.Duration
	// queued says that the abort is in the proposer's queue.
	queued atomic.Bool
}

// observe is called on the apply goroutine.
func (c *Coordinator) observe(change fsm.Change) {
	if coord.Moves(change) {
		c.moved.Send()
	}
	if len(change.Transactions) > 0 || change.Restored {
		c.changed.Send()
	}
}

func (c *Coordinator) run(ctx context.Context) {
	sweep := time.NewTicker(sweepPause)
	defer sweep.Stop()
	var loaded coord.Loaded
	var timers map[opening]*timer
	// Exactly one of the two is set: while a scan is due, changes don't wake this goroutine.
	var scan <-chan time.Time
	changed := c.changed
	for {
		select {
		case <-c.moved:
			c.slots.Reconcile(&loaded, c.connections.lost, c.connections.granted)
		case <-changed:
			scan, changed = time.After(scanPause), nil
		case <-scan:
			if timers = c.timeOut(timers); len(timers) > 0 {
				scan = time.After(scanPause)
			} else {
				scan, changed = nil, c.changed
			}
		case <-sweep.C:
			c.connections.prune(c.machine.State())
			c.expire()
		case <-ctx.Done():
			return
		}
	}
}

// timeOut aborts the transactions of this process's slots whose time is over. It returns the timers of all open ones.
func (c *Coordinator) timeOut(old map[opening]*timer) map[opening]*timer {
	st := c.machine.State()
	now, queued := c.slots.Config().Clock(), 0
	timers := make(map[opening]*timer, len(old))
	for t := range st.OpenTransactions() {
		key := opening{t.Producer.ID, t.Number}
		running := old[key]
		if running == nil {
			running = &timer{since: now}
		}
		timers[key] = running
		timeout := time.Duration(t.TimeoutMS) * time.Millisecond
		if now-running.since < timeout || queued >= maxQueued || running.queued.Swap(true) {
			continue
		}
		abort := &fsm.TransactionChange{Action: fsm.TransactionForceAbort, Number: t.Number,
			Writer: fsm.Writer{ID: t.ID, Producer: t.Producer}}
		if c.queue(abort, func(err error) {
			if running.queued.Store(false); err == nil {
				c.timeouts.Add(1)
				c.cfg.Log.Info("aborted a transaction after its timeout", "transactional_id", t.ID, "timeout", timeout)
			}
		}) {
			queued++
		} else {
			running.queued.Store(false)
		}
	}
	return timers
}

// Retention returns how long an idle id is kept.
func (c *Coordinator) Retention() time.Duration { return c.cfg.Retention }

// expire removes the ids of this process's slots that have been idle for the retention time.
func (c *Coordinator) expire() {
	clock, doubt := c.cfg.Expiry()
	if doubt != nil {
		return
	}
	queued := 0
	for t := range c.machine.State().IdleTransactions() {
		if clock.Now.Sub(time.UnixMilli(t.UsedAt)) < c.cfg.Retention || queued >= maxQueued {
			return
		}
		expiry := &fsm.TransactionChange{Action: fsm.TransactionExpire, Writer: fsm.Writer{ID: t.ID}, Index: t.Index}
		if c.queue(expiry, func(error) {}) {
			queued++
		}
	}
}

// queue proposes a change without waiting for it, and reports whether it could. A timer tries again if it could not, or
// if the change is refused.
func (c *Coordinator) queue(change *fsm.TransactionChange, done func(error)) bool {
	epoch, err := c.slots.Serves(fsm.TransactionSlot(change.ID))
	if err == nil {
		err = c.slots.Proposer.Add(&coord.Change{Item: fsm.GroupItem{Epoch: epoch, Transaction: change}, Done: done})
	}
	return err == nil
}
