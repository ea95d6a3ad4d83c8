package kafka

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/wait"
)

// queue holds the pending requests of one connection in order. The reader pushes, and the writer peeks and pops.
// It limits their number and their memory.
type queue struct {
	slots    chan struct{} // one token for each request in flight: Config.MaxInFlight
	wake     wait.Signal   // wakes the writer
	deadline *time.Timer   // wakes the writer for the deadline of the oldest Produce
	held     atomic.Int64  // bytes of requests that wait to be run
	ranges   atomic.Int64  // topics and ranges of the Produce requests in flight
	freed    wait.Signal   // signals that held has decreased

	mu     sync.Mutex
	items  []*frame
	closed bool
}

func (q *queue) init(maxInFlight int) {
	q.slots, q.wake, q.freed = make(chan struct{}, maxInFlight), wait.NewSignal(), wait.NewSignal()
	q.deadline = time.AfterFunc(time.Hour, q.wake.Send)
	q.deadline.Stop()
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
func (q *queue) enqueue(f *frame) {
	p := f.produce
	alone := q.push(f)
	switch {
	case p == nil && (alone || f.api.key == kmsg.OffsetCommit): // a commit ends the delay of the one before it
		q.wake.Send()
	case p != nil:
		if alone {
			q.deadline.Reset(time.Until(p.deadline))
		}
		p.drop() // admission is complete; the writer now owns the call
	}
}

// ready reports whether the writer can process the request now.
func (f *frame) ready() bool {
	return f.produce == nil || f.produce.pending.Load() == 0 || !time.Now().Before(f.produce.deadline)
}

// takeSlot waits until the connection may have another request in flight. On failure it releases the request.
func (q *queue) takeSlot(ctx context.Context, f *frame) error {
	select {
	case q.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		f.release()
		return context.Cause(ctx)
	}
}

// awaitRoom waits while the queued requests of this connection exceed firstChunk. They run one after another, so
// reading further ahead would only take memory.
func (q *queue) awaitRoom(ctx context.Context) error {
	for q.held.Load() > firstChunk {
		select {
		case <-q.freed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (q *queue) holdBytes(n int) {
	if q.held.Add(int64(n)); n <= 0 {
		q.freed.Send()
	}
}

// followed reports whether a request is a commit with another one behind it. Such commits are refused during a pause,
// and not delayed: their delays would add up in front of the client's heartbeats.
func (q *queue) followed(f *frame) bool {
	return f.api.key == kmsg.OffsetCommit && q.has(kmsg.OffsetCommit)
}
