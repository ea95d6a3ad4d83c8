package replica

import "slices"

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
