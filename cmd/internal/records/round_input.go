package records

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/wait"
)

const (
	// A round ends with the record that reaches one of these limits.
	roundBytes   = 4 << 20
	roundRecords = 32 << 10
	// linger is how long a round that is not full waits for more records.
	linger = 5 * time.Millisecond
)

// item is a record on its way into a topic.
type item struct {
	batch.Record
	// lines is its place in the input of Produce.
	lines LineSpan
	// size is SizeOf the record.
	size int
	// index is Record.Partition, until the writer has chosen the range.
	index int32
	codec batch.Codec
	// squeeze allows any codec, if the record is too large otherwise.
	squeeze bool
	fate    fate
}

type fate uint8

const (
	notStored fate = iota
	unconfirmed
	stored
)

// itemOf keeps the bytes of the record.
func itemOf(r *Record) item {
	it := item{index: r.Partition, size: SizeOf(r), Record: batch.Record{Offset: vtop.Offset(r.Offset),
		Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}}
	for _, h := range r.Headers {
		it.Headers = append(it.Headers, batch.Header(h))
	}
	return it
}

// encodedSize is an upper limit for the bytes of the item in a batch without compression.
func (it *item) encodedSize() int {
	const recordFields, headerFields = 36, 10
	return it.size + recordFields + headerFields*len(it.Headers)
}

// queue collects the next round in one goroutine, while a writer delivers the last one in another.
type queue struct {
	// begun says that the round has an item, ready that it gets no more, and room that a new round has begun.
	begun, ready, room wait.Signal

	mu    sync.Mutex
	items []item
	bytes int
	// end is io.EOF or another error, once the queue is closed.
	end error
}

func newQueue() *queue {
	return &queue{begun: wait.NewSignal(), ready: wait.NewSignal(), room: wait.NewSignal()}
}

// add waits while the round is full. If the queue is closed, it drops the item and returns the cause.
func (q *queue) add(it item) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.end != nil {
		return q.end
	}
	q.items, q.bytes = append(q.items, it), q.bytes+it.encodedSize()
	if len(q.items) == 1 {
		q.begun.Send()
	}
	for q.end == nil && (q.bytes >= roundBytes || len(q.items) >= roundRecords) {
		q.mu.Unlock()
		q.ready.Send()
		<-q.room
		q.mu.Lock()
	}
	return nil
}

// close ends the queue after the items that it has. Only the first cause counts.
func (q *queue) close(cause error) {
	q.mu.Lock()
	q.end = cmp.Or(q.end, cause)
	q.mu.Unlock()
	q.begun.Send()
	q.ready.Send()
	q.room.Send()
}

// take waits for a round, and reuses the memory of the last one. The final round comes with the cause of the end.
func (q *queue) take(last []item) (round []item, end error) {
	clear(last)
	<-q.begun
	q.ready.WaitAtMost(context.Background(), linger)
	q.mu.Lock()
	defer q.mu.Unlock()
	round, q.items, q.bytes = q.items, last[:0], 0
	q.room.Send()
	return round, q.end
}
