package kafka

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// queue holds the pending requests of one connection in order. The reader pushes, and the writer peeks and pops.
// conn.slots limits its length.
type queue struct {
	mu     sync.Mutex
	items  []*frame
	closed bool
}

// push adds a request and says whether it is the only one.
func (q *queue) push(f *frame) (alone bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, f)
	return len(q.items) == 1
}

// head returns the oldest request, or nil if the queue is empty. closed means that no more requests will be pushed.
func (q *queue) head() (f *frame, closed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == 0 {
		return nil, q.closed
	}
	return q.items[0], q.closed
}

// pop removes and returns the oldest request, or nil if the queue is empty.
func (q *queue) pop() *frame {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == 0 {
		return nil
	}
	f := q.items[0]
	n := copy(q.items, q.items[1:]) // at most Config.MaxInFlight pointers
	q.items[n] = nil
	q.items = q.items[:n]
	return f
}

// has reports whether a request of a kind is in the queue.
func (q *queue) has(key kmsg.Key) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.items, func(f *frame) bool { return f.api.key == key })
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
}

// enqueue passes a request to the writer. For a Produce that still needs acknowledgements, it leaves the wake-up to
// the last acknowledgement or the deadline. That halves the wake-ups for a synchronous producer.
func (c *conn) enqueue(f *frame) {
	p := f.produce
	alone := c.queue.push(f)
	switch {
	case p == nil && (alone || f.api.key == kmsg.OffsetCommit): // a commit ends the delay of the one before it
		c.wake.Send()
	case p != nil:
		if alone {
			c.deadline.Reset(time.Until(p.deadline))
		}
		p.drop() // admission is complete; the writer now owns the call
	}
}

// ready reports whether the writer can process the request now.
func (f *frame) ready() bool {
	return f.produce == nil || f.produce.pending.Load() == 0 || !time.Now().Before(f.produce.deadline)
}
