package queues

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/aborted"
	"github.com/vtop-log/vtop/internal/base/share"
)

const (
	// The size of the records is unknown, so the reads of a range begin with firstRead bytes, and then double.
	firstRead = 64 << 10
	// maxScan limits the bytes that one pass reads of a range. The next pass continues the search for a record.
	maxScan = 16 << 20
)

// Pass fills one response. It is not safe for concurrent use.
type Pass struct {
	request *Request
	demand  share.Demand
	// Batches has those of all ranges so far, and room says how many bytes may follow.
	Batches []byte
	room    int
	// read is Ranges.Fetch, with the limits of the member's connection.
	read func(vtop.Range, vtop.FetchSpec, []byte) (vtop.FetchResult, error)
}

// Limits are those of one response. Its first batch may exceed Bytes, and its last one Records unless Strict is set.
type Limits struct {
	Bytes, Records int
	Strict         bool
}

// NewPass returns a Pass that appends to dst, which must be empty. Call Sent or Recall after the last Read.
func (r *Request) NewPass(limits Limits, dst []byte,
	read func(vtop.Range, vtop.FetchSpec, []byte) (vtop.FetchResult, error)) *Pass {
	return &Pass{request: r, Batches: dst, room: limits.Bytes, read: read, demand: share.Demand{
		Holder: r.session.holder, Settings: r.Settings, Now: time.Now(), Records: int64(limits.Records),
		Strict: limits.Strict, NoNew: r.service.cfg.State().GroupBytes() >= fsm.MaxGroupState}}
}

// Visit iterates over the ranges to Read. It goes through them for each kind of records that the member may get, until
// one has records. If it may get none, it goes through them once, for their errors.
func (p *Pass) Visit(ranges []vtop.Range) iter.Seq[vtop.Range] {
	return func(yield func(vtop.Range) bool) {
		plan := p.request.plan(p.request.service.cfg.State(), ranges, p.demand.Now)
		if len(plan) == 0 {
			plan = []share.Kinds{0}
		}
		for i := 0; i < len(plan) && p.demand.Taken == 0; i++ {
			p.demand.Kinds = plan[i]
			for _, id := range ranges {
				if !yield(id) {
					return
				}
			}
		}
	}
}

// Read appends batches of a range, and locks their available records. It reads first, so it locks nothing that the
// response lacks. An empty result proves nothing. There is no error if there is a lock.
//
// Errors: ErrNotBegun, and those of Ranges.Fetch.
func (p *Pass) Read(id vtop.Range) ([]share.Lock, error) {
	r, se := p.request, p.request.session
	q, start, err := r.service.queueOf(queueKey{se.group, id})
	if err != nil {
		return nil, err
	}
	se.mu.Lock()
	defer se.mu.Unlock()
	if se.ended || se.latest != r {
		return nil, nil
	}
	se.queues[id] = q
	q.reading.Lock()
	defer q.reading.Unlock()
	read := &rangeRead{Pass: p, queue: q}
	err = read.run(start)
	if len(read.locks) == 0 {
		return nil, err
	}
	if r.unsent = append(r.unsent, q); len(r.unsent) == 1 {
		se.first, se.servedAt = id, time.Now()
	}
	se.suspects.note(q, p.demand.Taken, p.demand.Now)
	return read.locks, nil
}

// rangeRead is the part of a Pass for one range.
type rangeRead struct {
	*Pass
	queue *queue
	// next is the offset after the last batch that was examined.
	next   vtop.Offset
	locks  []share.Lock
	editor *batch.Editor
}

func (r *rangeRead) run(start vtop.Offset) error {
	for size, scanned := firstRead, 0; scanned < maxScan; size *= 2 {
		var more bool
		if err := r.queue.use(func(rules *share.Queue) error {
			rules.Trim(start)
			r.queue.fetches[r.demand.Holder] = r.request.Wake
			r.next, more = rules.Next(&r.demand, r.next)
			if !more && rules.Blocks(&r.demand) {
				r.request.blocks = true
			}
			return nil
		}); err != nil || !more {
			return err
		}
		size = min(size, maxScan)
		had := len(r.Batches)
		spec := vtop.FetchSpec{Offset: r.next, MaxBytes: max(min(size, r.room), 0), AtLeastOne: had == 0 || size < r.room,
			ClientEpoch: r.queue.epoch, LastFetchedEpoch: -1, Committed: r.demand.Settings.Committed}
		got, err := r.read(r.queue.r, spec, r.Batches)
		switch {
		case errors.Is(err, vtop.ErrOffsetOutOfRange) && r.next < got.LogStart:
			start = got.LogStart
			continue
		case errors.Is(err, vtop.ErrOffsetOutOfRange):
			return fmt.Errorf("%w: the group's progress is above this log's end", vtop.ErrNotLeader)
		case err != nil || len(got.Dst) == had:
			return err
		}
		r.Batches, scanned = got.Dst[:had], scanned+len(got.Dst)-had
		if more, err = r.lockIn(got.Dst[had:], got.Aborted); err != nil || !more {
			return err
		}
	}
	signal(r.request.Wake)
	return nil
}

// lockIn examines the batches of one read, which lie directly behind Pass.Batches. It keeps those with a new lock.
func (r *rangeRead) lockIn(batches []byte, spans []vtop.AbortedSpan) (more bool, _ error) {
	filter := filterOf(spans)
	for len(batches) > 0 {
		b := batch.Batch(batches)
		b, batches = b[:b.Size()], batches[b.Size():]
		if r.demand.Records <= 0 || len(r.Batches) > 0 && len(b) > r.room {
			return false, nil
		}
		content, err := r.contentOf(b, filter.Covers(b))
		if err != nil {
			return false, fmt.Errorf("%w: range %s, offset %d: %w", vtop.ErrDamaged, r.queue.r, b.BaseOffset(), err)
		}
		before := r.demand.Records
		if err := r.queue.use(func(rules *share.Queue) error {
			r.locks, more = rules.Lock(&r.demand, content, r.locks)
			r.queue.wakeByLocked(r.demand.Now.Add(r.demand.Settings.LockTime))
			return nil
		}); err != nil {
			return false, err
		}
		r.next, more = content.End, more && content.End > b.LastOffset()
		if r.demand.Records != before {
			r.Batches, r.room = append(r.Batches, b...), r.room-len(b) // this may overwrite b
		}
		if !more {
			return false, nil
		}
	}
	return true, nil
}

func filterOf(spans []vtop.AbortedSpan) *aborted.Filter {
	list := make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, len(spans))
	for i, span := range spans {
		list[i].ProducerID, list[i].FirstOffset = span.ProducerID, int64(span.First)
	}
	return aborted.NewFilter(list)
}

// contentOf finds the records of a batch from rangeRead.next on. It decodes only a batch in which compaction has left
// gaps, and ends early in a huge one.
func (r *rangeRead) contentOf(b batch.Batch, isAborted bool) (share.Batch, error) {
	out := share.Batch{Offsets: share.Offsets{First: r.next, End: b.LastOffset() + 1}}
	switch {
	case isAborted || b.IsControl() || b.Count() == 0:
		return out, nil
	case b.Count() > b.LastOffsetDelta():
		out.Records = []share.Offsets{{First: max(r.next, b.BaseOffset()), End: out.End}}
		return out, nil
	case r.editor == nil:
		r.editor = new(batch.Editor)
	}
	if err := r.editor.Open(b); err != nil {
		return out, err
	}
	for e := range r.editor.Entries() {
		switch last := len(out.Records) - 1; {
		case e.Offset < r.next:
		case last >= 0 && out.Records[last].End == e.Offset:
			out.Records[last].End++
		case last >= share.MaxLocks:
			out.End = e.Offset
			return out, nil
		default:
			out.Records = append(out.Records, share.Offsets{First: e.Offset, End: e.Offset + 1})
		}
	}
	return out, nil
}

// Deadline shortens the wait of a fetch if records wait for its member's acknowledgement, because clients send that
// only after the response. The wait grows with the time that the member takes. The member's suspects on other nodes
// shorten it too.
func (r *Request) Deadline(asked time.Time) time.Time {
	const shortest = 2 * time.Millisecond
	r.session.mu.Lock()
	defer r.session.mu.Unlock()
	now := time.Now()
	wait := asked.Sub(now)
	if r.blocks {
		wait = min(wait, max(now.Sub(r.session.servedAt), shortest))
	}
	if poll := r.session.suspects.turn.Poll; poll > 0 {
		wait = min(wait, poll)
	}
	return now.Add(wait)
}

// Sent says that the response with the locked records was written completely.
func (r *Request) Sent() {
	expires := time.Now().Add(r.Settings.LockTime)
	for _, q := range r.unsent {
		_ = q.use(func(rules *share.Queue) error { // a dropped queue has no locks
			rules.Sent(r.session.holder, expires)
			return nil
		})
	}
	r.unsent = nil
}

// Recall makes the locked records available again without counting a delivery. After Sent, it does nothing.
func (r *Request) Recall() {
	for _, q := range r.unsent {
		_ = q.use(func(rules *share.Queue) error { // a dropped queue has no locks
			rules.Recall(r.session.holder)
			q.wakeFetchesLocked()
			return nil
		})
	}
	r.unsent = nil
}
