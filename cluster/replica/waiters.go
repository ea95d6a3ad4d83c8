package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

// waiter is a batch that is in the leader's log and whose producer waits for the response. It is answered when the
// log is as durable as its acks setting requires, up to and including the batch's last record.
type waiter struct {
	base, last vtop.Offset
	since      time.Time
	done       func(vtop.AppendResult)
}

// fail answers the waiter with an error. Its batch stays in the log, so the outcome is unknown.
func (w waiter) fail(err error) { w.done(vtop.AppendResult{Base: w.base, LogStart: -1, Err: err}) }

// waitList holds the waiters of one leadership, ordered by last offset. It is guarded by leadership.mu. Waiters are
// answered outside that lock.
type waitList struct{ fifo[waiter] }

// add inserts a waiter. It searches from the end, because batches are admitted nearly in order.
func (w *waitList) add(n waiter) {
	w.push(n)
	items := w.items()
	for i := len(items) - 1; i > 0 && items[i-1].last > n.last; i-- {
		items[i-1], items[i] = n, items[i-1]
	}
}

// below moves the waiters whose last record is below end to out.
func (w *waitList) below(end vtop.Offset, out []waiter) []waiter {
	items, n := w.items(), 0
	for n < len(items) && items[n].last < end {
		n++
	}
	out = append(out, items[:n]...)
	w.drop(n)
	return out
}

// admittedBefore moves the waiters that began to wait before t to out.
func (w *waitList) admittedBefore(t time.Time, out []waiter) []waiter {
	kept := slices.DeleteFunc(w.items(), func(n waiter) bool {
		late := n.since.Before(t)
		if late {
			out = append(out, n)
		}
		return late
	})
	w.truncate(len(kept))
	return out
}

// all moves all waiters to out.
func (w *waitList) all(out []waiter) []waiter {
	out = append(out, w.items()...)
	*w = waitList{}
	return out
}

// RefuseWaiting fails all waiting batches with vtop.ErrNotLeader. A node calls it when its disk hangs: it cannot
// acknowledge anything and is about to lose its leases. Clients then find the next leader without waiting for their own
// timeouts. The batches stay in the log and their outcome is unknown; the retry of an idempotent producer is
// deduplicated.
func (e *Engine) RefuseWaiting(why string) {
	for ld := range e.activeLeaderships {
		ld.mu.Lock()
		waiting := ld.one.all(ld.all.all(nil))
		ld.mu.Unlock()
		for _, w := range waiting {
			w.fail(fmt.Errorf("%w: range %s offset %d: %s", vtop.ErrNotLeader, ld.r, w.base, why))
		}
	}
}
