package replica

import "slices"

const (
	// lightFrame is the largest frame after which a flow still counts as light.
	lightFrame = 64 << 10
	// heavyWindow is the part of peerWindow that heavy flows may fill. The rest stays free for light ones.
	heavyWindow = peerWindow - 2<<20
	// turnBytes is what a turn costs in addition to its frame.
	turnBytes = 1 << 10
)

// flowQueue has the flows of a peer that may have something to send. Those with small frames go first, so that they
// wait neither for the turns nor for the acknowledgements of bulk writes. A heavy flow is overtaken by about one
// full frame at most, so it cannot starve. peer.mu guards the queue.
type flowQueue struct {
	light, heavy fifo[*flow]
	// overtaken estimates the bytes of light flows that have passed the first heavy one.
	overtaken int
}

// push adds a flow, unless it is queued already.
func (q *flowQueue) push(f *flow) {
	switch {
	case f.queued:
	case f.lastFrame > lightFrame:
		q.heavy.push(f)
	default:
		q.light.push(f)
	}
	f.queued = true
}

// pop removes the next flow that may send while inflight bytes of the connection are unacknowledged, or returns nil.
func (q *flowQueue) pop(inflight int64) *flow {
	if q.heavy.len() == 0 {
		q.overtaken = 0
	}
	from := &q.light
	switch {
	case inflight >= peerWindow:
		return nil
	case q.overtaken >= sendChunk, q.heavy.len() > 0 && q.light.len() == 0 && inflight < heavyWindow:
		from, q.overtaken = &q.heavy, 0
	case q.light.len() > 0:
		q.overtaken += turnBytes + q.light.items()[0].lastFrame
	default:
		return nil
	}
	f := from.items()[0]
	from.drop(1)
	f.queued = false
	return f
}

// fifo is a queue that reuses its memory, so that the write path does not allocate. The zero value is empty.
type fifo[T any] struct {
	buf  []T
	head int
}

// items returns the queue's items, oldest first. The caller may change them in place.
func (q *fifo[T]) items() []T { return q.buf[q.head:] }

func (q *fifo[T]) len() int { return len(q.buf) - q.head }

func (q *fifo[T]) push(item T) { q.buf = append(q.buf, item) }

// truncate keeps only the n oldest items.
func (q *fifo[T]) truncate(n int) {
	clear(q.items()[n:])
	q.buf = q.buf[:q.head+n]
}

// drop removes the n oldest items. Once most of the buffer is unused, the remaining items move to its front.
func (q *fifo[T]) drop(n int) {
	clear(q.items()[:n])
	q.head += n
	switch {
	case q.len() == 0:
		q.buf, q.head = q.buf[:0], 0
	case q.head > 256 && q.head > q.len():
		q.buf, q.head = slices.Delete(q.buf, 0, q.head), 0
	}
}
