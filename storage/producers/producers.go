// Package producers tracks the idempotent producers of a range, and their open transactions.
package producers

import (
	"fmt"
	"iter"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// lastBatches is how many batches are remembered per producer. It equals the in-flight limit of an idempotent client.
const lastBatches = 5

// expiryMinBatches is how many idempotent batches must follow a producer's last batch before it can expire. Without
// it, one client whose clock is years ahead would expire producers that still have retries in flight (F5).
const expiryMinBatches = 1024

// Limits bound the size of a table. They must be the same on all nodes.
type Limits struct {
	// Max is how many producers without an open span are remembered. Those with one are never evicted.
	Max int
	// Expiry is how long an inactive producer is remembered, measured in batch timestamps.
	Expiry time.Duration
}

// Duplicate holds the offsets at which a retried batch was originally appended.
type Duplicate struct {
	Base, Last vtop.Offset
}

// Table holds the last batches of every idempotent producer of a range. A segment's root covers it, so it must be a
// pure function of the log: eviction depends only on log order and batch timestamps, never on a clock or on memory
// pressure. It is not safe for concurrent use, not even for lookups; the owning log guards it.
type Table struct {
	limits Limits

	set set
	// openCount is the number of producers with an open span.
	openCount int
	// clock is the latest batch time seen, in ms; ticks counts idempotent batches.
	clock int64
	ticks uint64
}

// producer is one idempotent producer.
type producer struct {
	id    int64
	epoch int16
	// count is the number of valid entries in last. The newest is last[count-1].
	count int
	last  [lastBatches]producedBatch
	spanState
	// clock and ticks are the table's values at this producer's last batch.
	clock int64
	ticks uint64
}

type producedBatch struct {
	firstSeq, lastSeq int32
	base, last        vtop.Offset
}

// New returns an empty table.
func New(limits Limits) *Table { return &Table{limits: limits, set: newSet(0)} }

// Len is the number of producers known.
func (t *Table) Len() int { return t.set.count }

// Check validates a batch from an idempotent producer on the leader. It returns nil, nil if the batch should be
// appended. An unknown producer may have been forgotten, so any sequence number passes (D4). The caller must then rule
// out that an earlier batch is missing (I14).
func (t *Table) Check(b batch.Batch) (*Duplicate, error) {
	dup, _, err := t.CheckSince(b, 0)
	return dup, err
}

// CheckSince is Check for a log whose batches below an offset were restored. Those prove nothing about a new batch: its
// producer may have begun again for what is a new topic to it, or be another one with the same id. known is false if
// the table has no other batch of this producer and epoch.
func (t *Table) CheckSince(b batch.Batch, since vtop.Offset) (dup *Duplicate, known bool, err error) {
	return t.check(t.set.find(b.ProducerID()), b, since)
}

// check is CheckSince after the lookup. p is nil for an unknown producer.
func (t *Table) check(p *producer, b batch.Batch, since vtop.Offset) (dup *Duplicate, known bool, err error) {
	if p != nil && !p.restored(b, since) {
		known = p.epoch == b.ProducerEpoch() && p.count > 0
		if dup, err = p.checkSequence(b, since); dup != nil || err != nil {
			return dup, known, err
		}
	}
	return nil, known, t.checkSpan(p, b)
}

// RestoredTwin returns the batch below an offset that has the producer, epoch and sequence numbers of b, or nil. Only
// their contents show whether b is a retry of it. A batch whose transaction has ended has no twin, because it may be
// aborted.
func (t *Table) RestoredTwin(b batch.Batch, since vtop.Offset) *Duplicate {
	p := t.set.find(b.ProducerID())
	if p == nil || p.epoch != b.ProducerEpoch() {
		return nil
	}
	for _, old := range p.last[:p.count] {
		if old.base < since && old.firstSeq == b.BaseSequence() && old.lastSeq == b.LastSequence() &&
			(!b.IsTransactional() || old.base >= p.first) {
			return &Duplicate{Base: old.base, Last: old.last}
		}
	}
	return nil
}

// restored reports whether all that the table knows of the producer of b is from below an offset. The offset of a
// marker is not recorded, but a batch outside of a transaction follows none of its own.
func (p *producer) restored(b batch.Batch, since vtop.Offset) bool {
	if p.count == 0 {
		return since > 0 && !b.IsTransactional()
	}
	return p.last[p.count-1].base < since
}

func (p *producer) checkSequence(b batch.Batch, since vtop.Offset) (*Duplicate, error) {
	epoch, first, last := b.ProducerEpoch(), b.BaseSequence(), b.LastSequence()
	if epoch < p.epoch {
		return nil, fmt.Errorf("producer %d sent epoch %d, but has already written with epoch %d: %w", p.id, epoch, p.epoch,
			vtop.ErrStaleProducerEpoch)
	}
	if epoch > p.epoch {
		if first != 0 {
			return nil, fmt.Errorf("producer %d begins epoch %d with sequence %d, want 0: %w", p.id, epoch, first,
				vtop.ErrOutOfOrderSequence)
		}
		return nil, nil
	}
	for i := p.count - 1; i >= 0 && p.last[i].base >= since; i-- {
		if p.last[i].firstSeq == first && p.last[i].lastSeq == last {
			return &Duplicate{Base: p.last[i].base, Last: p.last[i].last}, nil
		}
	}
	if want := batch.AddSequence(p.lastSequence(), 1); first != want && !p.unsequenced {
		return nil, fmt.Errorf("producer %d epoch %d sends sequence %d, want %d: %w", p.id, epoch, first, want,
			vtop.ErrOutOfOrderSequence)
	}
	return nil, nil
}

// Add is Apply without the result.
func (t *Table) Add(b batch.Batch) { t.Apply(b) }

// Apply records a stamped batch, and returns the span that it aborts, if any. It validates nothing, because the batch
// is already in the log.
func (t *Table) Apply(b batch.Batch) (abort Abort, aborted bool) {
	id := b.ProducerID()
	if id == batch.NoProducer {
		return Abort{}, false
	}
	t.ticks++
	if b.IsControl() {
		return t.addMarker(b)
	}
	t.clock = max(t.clock, b.MaxTimestamp())
	p := t.set.find(id)
	if p == nil {
		p = t.insert(id)
	}
	if p.epoch != b.ProducerEpoch() {
		p.epoch, p.count = b.ProducerEpoch(), 0
	}
	if p.count == lastBatches {
		copy(p.last[:], p.last[1:])
		p.count--
	}
	p.last[p.count] = producedBatch{b.BaseSequence(), b.LastSequence(), b.BaseOffset(), b.LastOffset()}
	p.count, p.unsequenced = p.count+1, false
	if b.IsTransactional() && p.first == NoSpan {
		p.first = b.BaseOffset()
		t.set.requeue()
		t.openCount++
	}
	t.touch(p)
	return Abort{}, false
}

// insert adds an unknown producer.
func (t *Table) insert(id int64) *producer {
	return t.set.add(&producer{id: id, spanState: noTransactions})
}

// touch records that the last batch has changed p, the latest of the set. It then evicts producers that have been idle
// for too long, after which p is invalid.
func (t *Table) touch(p *producer) {
	p.clock, p.ticks, t.set.latest.changed = t.clock, t.ticks, true
	if p.first == NoSpan {
		t.set.requeue()
	}
	if !t.overdue() {
		return
	}
	for t.overdue() {
		t.set.remove(t.set.oldest(idleList))
	}
	t.set.shrink()
}

// overdue reports whether the oldest producer without an open span must be evicted.
func (t *Table) overdue() bool {
	idle, oldest := t.Len()-t.openCount, t.set.oldest(idleList)
	return idle > 0 && (idle > t.limits.Max ||
		t.clock-t.set.clock(oldest) > t.limits.Expiry.Milliseconds() && t.ticks-t.set.ticks(oldest) >= expiryMinBatches)
}

// Info describes one idempotent producer.
type Info struct {
	ID    int64
	Epoch int16
	// LastSequence is the sequence number of its last record, or -1 if its epoch has only a marker.
	LastSequence int32
	// Clock is the highest batch timestamp in the range as of this producer's last batch, in Unix milliseconds.
	Clock int64
	// Open reports whether the producer has an open span, which then begins at First.
	Open  bool
	First vtop.Offset
	// Marked reports whether the producer has a marker. The last one then has this number and outcome.
	Marked, Committed bool
	MarkerNumber      int32
}

func (p *producer) info() Info {
	info := Info{ID: p.id, Epoch: p.epoch, LastSequence: p.lastSequence(), Clock: p.clock}
	if p.first != NoSpan {
		info.Open, info.First = true, p.first
	}
	if p.marker != noMarker {
		info.Marked, info.Committed, info.MarkerNumber = true, p.committed, p.marker
	}
	return info
}

func (p *producer) lastSequence() int32 {
	if p.count == 0 {
		return -1
	}
	return p.last[p.count-1].lastSeq
}

// List returns up to limit producers: first those with an open span, oldest span first, and then the others, most
// recent writer first.
func (t *Table) List(limit int) []Info {
	out := make([]Info, 0, max(min(limit, t.Len()), 0))
	var spare producer
	for _, list := range [...]iter.Seq[place]{t.set.oldestFirst(openList), t.set.newestFirst(idleList)} {
		for at := range list {
			if len(out) >= limit {
				return out
			}
			out = append(out, t.set.peek(at, &spare).info())
		}
	}
	return out
}
