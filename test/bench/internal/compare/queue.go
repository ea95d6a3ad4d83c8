package compare

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/bench/internal/workers"
)

const (
	queueRanges, queueRecordBytes = 12, 100
	// A backlog has as many records as the system's previous turn would accept in the row's length, within these limits.
	minBacklog, maxBacklog = 100_000, 2_000_000
	// shareHeartbeat is the time after which every member knows its final ranges.
	shareHeartbeat = 5 * time.Second
)

// QueueRows lists the rows of make bench-queues.
var QueueRows = []Row{
	{"queue-1", "one member of a share group, 100 B", 2 * time.Second, 1, needsCluster, draining(1)},
	{"queue-10", "10 members of a share group, 100 B", 2 * time.Second, 1, needsCluster, draining(10)},
	{"queue-100", "100 members of a share group, 100 B", 2 * time.Second, 1, needsCluster, draining(100)},
}

// queue is a topic with a share group whose members stay for all turns.
type queue struct {
	e        *entrant
	group    *workers.Group
	producer Producer
	// written counts the records of the topic, and backlog those of the next turn.
	written, backlog int64
	// gate is locked while the members must not work.
	gate sync.RWMutex
	// got says for each record of the backlog whether a member has got it. The first one has the number base.
	got  []atomic.Bool
	base int64
}

// draining lets members accept a backlog that was written while they waited.
func draining(members int) func(*entrant) func() {
	return func(e *entrant) func() {
		topic := e.topic(queueRanges)
		q := &queue{e: e, group: workers.New(e, e.system.transactional, topic.name), producer: topic.Connect(Keyed),
			written: queueRanges, backlog: minBacklog} // CreateTopic has written a record to each range
		e.atEnd(q.producer.Close)
		e.atEnd(q.group.Stop)
		q.group.Join(members, q.work)
		var balanced time.Time
		return func() {
			if balanced.IsZero() { // the first turn does not count
				balanced = time.Now().Add(shareHeartbeat)
			} else {
				time.Sleep(time.Until(balanced))
			}
			q.turn()
		}
	}
}

func (q *queue) work(_ context.Context, fetches kgo.Fetches) {
	q.gate.RLock()
	defer q.gate.RUnlock()
	fetches.EachRecord(func(r *kgo.Record) {
		if len(r.Value) > 0 {
			if i := int64(binary.BigEndian.Uint64(r.Value)) - q.base; i >= 0 {
				q.got[i].Store(true)
			}
		}
	})
}

// fill writes a backlog. Meanwhile, each member gets only what its client fetches in advance.
func (q *queue) fill() {
	q.gate.Lock()
	defer q.gate.Unlock()
	q.got, q.base = make([]atomic.Bool, q.backlog), q.written
	for range q.backlog {
		value := make([]byte, queueRecordBytes)
		binary.BigEndian.PutUint64(value, uint64(q.written))
		q.producer.Send(value, nil)
		q.written++
	}
	q.producer.Flush()
	q.e.settle()
}

// turn measures from 10 % to 80 % of the backlog. Before that, members have records that were fetched in advance. After
// it, some ranges are empty, and an acknowledgement waits for the end of a fetch that finds no records.
func (q *queue) turn() {
	e := q.e
	refused := q.group.Refused()
	q.fill()
	q.group.AwaitAccepted(q.base + q.backlog/10)
	var accepted int64
	c := e.phase("", func() {
		from := q.group.Accepted()
		accepted = q.group.AwaitAccepted(max(q.base+q.backlog*8/10, from+1)) - from
	})
	q.group.AwaitAccepted(q.written)
	q.check()
	rate := float64(accepted) / c.took.Seconds()
	e.note(c, "accepted records/s", rate)
	e.note(c, "CPU µs/record", float64(c.cpu.Microseconds())/float64(accepted))
	e.note(c, "CPU, % of one", 100*c.cpu.Seconds()/c.took.Seconds())
	e.note(c, "refused acceptances", float64(q.group.Refused()-refused))
	q.backlog = min(max(int64(rate*e.length.Seconds()), minBacklog), maxBacklog)
}

func (q *queue) check() {
	missing := 0
	for i := range q.got {
		if !q.got[i].Load() {
			missing++
		}
	}
	if accepted := q.group.Accepted(); missing > 0 || accepted != q.written {
		q.e.Errorf("%s has confirmed %d acceptances of %d records, and no member got %d of the last %d",
			q.e.system.Name, accepted, q.written, missing, len(q.got))
	}
}
