package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/wait"
)

// Topic is the topic that receives the events of all nodes, as JSON records.
const Topic = "vtop.audit"

const (
	// maxQueued limits the bytes of the records that wait for the topic. Refusals may fill only half of that, so that
	// a client can't make the trail drop changes.
	maxQueued = 16 << 20
	// maxBatch limits the bytes of one call of a Sink. It is several times the size of the largest event.
	maxBatch = 256 << 10
	// warnAfter is how long a batch may fail before that is logged. A failover takes less time.
	warnAfter = 30 * time.Second
)

// Record is an event in the form in which the topic stores it.
type Record struct {
	Time  time.Time
	Value []byte
	count int64 // the event's Count
}

// Sink appends records to the topic, and returns nil once they are durable. After an error, the next call has the same
// records, so a Sink can avoid duplicates. It is called from one goroutine.
type Sink func(context.Context, []Record) error

// Export copies the events of a trail to the topic, in order, through a bounded queue.
type Export struct {
	trail *Trail
	wake  wait.Signal
	// Set by Start.
	cancel context.CancelFunc
	done   chan struct{}

	mu      sync.Mutex
	queue   []Record // includes the batch that is being appended
	bytes   int
	dropped int64 // changes and refusals that were not queued, and that no record reports yet
	closed  bool
}

// Export makes the trail queue all further events. Call it at most once.
func (t *Trail) Export() *Export {
	x := &Export{trail: t, wake: wait.NewSignal()}
	t.export.Store(x)
	return x
}

// Start begins to pass the queued events to sink.
func (x *Export) Start(sink Sink) {
	ctx, cancel := context.WithCancel(context.Background())
	x.cancel, x.done = cancel, make(chan struct{})
	go func() {
		defer close(x.done)
		x.run(ctx, sink)
	}()
}

// Close flushes the trail, and waits until the queue is empty or ctx ends. It logs how many events have not reached the
// topic. Later events are only logged, and the Sink is no longer called. Close must not run at the same time as Start.
func (x *Export) Close(ctx context.Context) {
	x.trail.Flush()
	x.mu.Lock()
	x.closed = true
	x.mu.Unlock()
	x.wake.Send()
	if x.done != nil {
		defer x.cancel()
		defer context.AfterFunc(ctx, x.cancel)()
		<-x.done
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.queue {
		x.dropped += r.count
	}
	if x.dropped > 0 {
		x.reportDroppedLocked("the node stopped before the topic acknowledged them")
	}
}

func (x *Export) add(e Event) {
	r, limit := recordOf(e), maxQueued/2
	if e.Result == OK || e.Result == Failed {
		limit = maxQueued
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.closed:
	case x.bytes+len(r.Value) > limit:
		x.dropped += e.Count
		x.trail.dropped.Add(float64(e.Count))
	default:
		x.pushLocked(r)
	}
}

func recordOf(e Event) Record {
	value, err := json.Marshal(e)
	if err != nil {
		panic(fmt.Sprintf("an event has only texts, a number and the current time: %v", err))
	}
	return Record{Time: e.Time, Value: value, count: e.Count}
}

func (x *Export) pushLocked(r Record) {
	x.queue, x.bytes = append(x.queue, r), x.bytes+len(r.Value)
	x.trail.queued.Set(float64(len(x.queue)))
	x.wake.Send()
}

// reportDroppedLocked logs the number of dropped events, and returns that report.
func (x *Export) reportDroppedLocked(reason string) Event {
	e := Event{Time: time.Now().UTC(), Node: x.trail.node, Count: x.dropped, Result: Dropped, Resource: "Topic:" + Topic,
		Detail: "these changes and refusals are only in the node's log", Reason: reason}
	x.dropped = 0
	x.trail.logEvent("dropped events", e)
	return e
}

func (x *Export) run(ctx context.Context, sink Sink) {
	for {
		switch batch, closed := x.peek(); {
		case len(batch) > 0:
			if !x.deliver(ctx, sink, batch) {
				return
			}
			x.remove(batch)
		case closed || !x.wake.Wait(ctx):
			return
		}
	}
}

// peek returns the oldest records. They stay in the queue.
func (x *Export) peek() (batch []Record, closed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := 0
	for size := 0; n < len(x.queue) && size+len(x.queue[n].Value) <= maxBatch; n++ {
		size += len(x.queue[n].Value)
	}
	return slices.Clone(x.queue[:n]), x.closed
}

// remove removes an appended batch from the queue. That makes room for the report of an overflow.
func (x *Export) remove(batch []Record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range batch {
		x.bytes -= len(r.Value)
	}
	clear(x.queue[:len(batch)])
	x.queue = x.queue[len(batch):]
	x.trail.queued.Set(float64(len(x.queue)))
	if x.dropped > 0 {
		x.pushLocked(recordOf(x.reportDroppedLocked("the queue was full")))
	}
}

// deliver calls sink until it succeeds. It returns false if ctx ends first.
func (x *Export) deliver(ctx context.Context, sink Sink, batch []Record) bool {
	backoff := wait.Backoff{Min: 20 * time.Millisecond, Max: 500 * time.Millisecond}
	for since := time.Now(); ; {
		err := sink(ctx, batch)
		if err == nil {
			return true
		}
		if time.Since(since) >= warnAfter {
			x.trail.log.Warn("cannot append to the audit topic; retrying", "topic", Topic, "error", err)
			since = time.Now()
		}
		if backoff.Sleep(ctx) != nil {
			return false
		}
	}
}
