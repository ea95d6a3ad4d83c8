package replica

import (
	"time"

	"github.com/vtop-log/vtop"
)

// waiter is a batch that is in the leader's log and whose producer waits for the response. It is answered when the
// log is as durable as its acks setting requires, up to and including the batch's last record.
type waiter struct {
	base, last vtop.Offset
	since      time.Time
	expires    time.Time // zero: never
	done       func(vtop.AppendResult)
}

// waitList holds the waiters of one leadership, ordered by last offset. It is guarded by leadership.mu. Waiters are
// answered outside that lock.
type waitList struct {
	items []waiter
	head  int
}

func (w *waitList) len() int { return len(w.items) - w.head }

// add inserts a waiter. It searches from the end, because batches are admitted nearly in order.
func (w *waitList) add(n waiter) {
	i := len(w.items)
	w.items = append(w.items, n)
	for i > w.head && w.items[i-1].last > n.last {
		w.items[i] = w.items[i-1]
		i--
	}
	w.items[i] = n
}

// below moves the waiters whose last record is below end to out.
func (w *waitList) below(end vtop.Offset, out []waiter) []waiter {
	for w.head < len(w.items) && w.items[w.head].last < end {
		out = append(out, w.items[w.head])
		w.items[w.head] = waiter{}
		w.head++
	}
	w.compact()
	return out
}

// expired moves the waiters that have timed out to out.
func (w *waitList) expired(now time.Time, out []waiter) []waiter {
	kept := w.items[w.head:w.head]
	for _, n := range w.items[w.head:] {
		if !n.expires.IsZero() && now.After(n.expires) {
			out = append(out, n)
			continue
		}
		kept = append(kept, n)
	}
	clear(w.items[w.head+len(kept):])
	w.items = w.items[:w.head+len(kept)]
	w.compact()
	return out
}

// all moves all waiters to out.
func (w *waitList) all(out []waiter) []waiter {
	out = append(out, w.items[w.head:]...)
	*w = waitList{}
	return out
}

// compact reuses the space of removed waiters, so that the slice does not keep growing.
func (w *waitList) compact() {
	switch {
	case w.head == len(w.items):
		w.items, w.head = w.items[:0], 0
	case w.head > 1024 && w.head > len(w.items)/2:
		n := copy(w.items, w.items[w.head:])
		clear(w.items[n:])
		w.items, w.head = w.items[:n], 0
	}
}
