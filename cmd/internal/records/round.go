package records

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/wait"
)

// lane is the state of a writer for one range.
type lane struct {
	Written
	sequence int32
	// waiting has the positions in the round of the items that are not stored yet. A batch takes at most most of them.
	waiting []int
	most    int
	// batch has the first count of those items. It is repeated unchanged, so that the node recognizes a duplicate.
	batch batch.Batch
	count int
	// offset and err are the last answer. inDoubt says that an attempt without an answer may have stored the batch.
	offset     int64
	err        error
	inDoubt    bool
	answeredAt time.Time
}

// acknowledge moves past the batch.
func (l *lane) acknowledge() {
	if l.Records == 0 {
		l.First = l.offset
	}
	l.Records += int64(l.count)
	l.Last = l.offset + int64(l.count) - 1
	l.sequence = batch.AddSequence(l.sequence, int32(l.count))
	l.waiting, l.batch, l.inDoubt = l.waiting[l.count:], nil, false
}

// round decides which items a writer sends next. It does no I/O.
type round struct {
	items []item
	lanes []*lane
	// end is the position of the first refused item, or the number of items. refusal is the error for that item.
	end     int
	refusal error
	// barrier is the position of the first item that has failed, even temporarily. No new batch has a later one.
	barrier int
	// movedAt is when a node last accepted or refused a batch, or when the pause after that ends.
	movedAt time.Time
	// timeout limits each request of the next step.
	timeout time.Duration
}

func (w *writer) newRound(items []item) *round {
	r := &round{items: items, end: len(items), movedAt: time.Now()}
	r.moved(w.pausedUntil)
	for at := range items {
		l := w.lanes[items[at].index]
		if l == nil {
			l = &lane{Written: Written{Range: items[at].index}}
			w.lanes[l.Range] = l
		}
		if len(l.waiting) == 0 {
			r.lanes, l.most = append(r.lanes, l), len(items)
		}
		l.waiting = append(l.waiting, at)
	}
	return r
}

func (r *round) moved(at time.Time) {
	if at.After(r.movedAt) {
		r.movedAt = at
	}
}

// open returns the lanes that have an item before the end, or a batch whose fate is unknown.
func (r *round) open() []*lane {
	r.lanes = slices.DeleteFunc(r.lanes, func(l *lane) bool {
		if len(l.waiting) == 0 {
			l.waiting = nil // frees its memory
			return true
		}
		return l.waiting[0] > r.end && !l.inDoubt
	})
	return r.lanes
}

// due sets the barrier, and returns the lanes to send by their leaders.
func (r *round) due(in layout) map[int32][]*lane {
	r.barrier = r.end
	for _, l := range r.lanes {
		if in.leader(l.Range) < 0 {
			l.err = kerr.LeaderNotAvailable
		}
		if l.err != nil {
			r.barrier = min(r.barrier, l.waiting[0])
		}
	}
	due := map[int32][]*lane{}
	for _, l := range r.lanes {
		if leader := in.leader(l.Range); leader >= 0 && (l.waiting[0] <= r.barrier || l.inDoubt) {
			due[leader] = append(due[leader], l)
		}
	}
	return due
}

// stuck returns the failing lane with the earliest item. A step that has got nowhere leaves at least one.
func (r *round) stuck() (first *lane) {
	for _, l := range r.lanes {
		if l.err != nil && (first == nil || l.waiting[0] < first.waiting[0]) {
			first = l
		}
	}
	return first
}

// next returns the records for a lane's next batch, which are at least one, and their codec.
func (r *round) next(l *lane, room int) (spec batch.Spec) {
	last := r.barrier
	if l.waiting[0] == r.barrier { // the others wait for this lane
		last = r.end
	}
	count := 0
	for _, at := range l.waiting[:min(l.most, len(l.waiting))] {
		if room -= r.items[at].encodedSize(); count > 0 && (room < 0 || at > last) {
			break
		}
		count++
	}
	spec.Records = make([]batch.Record, count)
	for i, at := range l.waiting[:count] {
		spec.Records[i], spec.Codec = r.items[at].Record, max(spec.Codec, r.items[at].codec)
	}
	return spec
}

// mark sets the fate of the items in a lane's batch, and returns their size.
func (r *round) mark(l *lane, f fate) (bytes int64) {
	for _, at := range l.waiting[:l.count] {
		r.items[at].fate = f
		bytes += int64(r.items[at].size)
	}
	return bytes
}

// refuse gives a lane up.
func (r *round) refuse(l *lane, err error) {
	if l.waiting[0] < r.end {
		r.end, r.refusal = l.waiting[0], err
	}
	l.waiting = nil
}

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
