// Package producers tracks the idempotent producers of a range.
package producers

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/codec"
)

// lastBatches is how many batches are remembered per producer. It equals the in-flight limit of an idempotent client.
const lastBatches = 5

// expiryMinBatches is how many idempotent batches must follow a producer's last batch before it can expire. Without
// it, one client whose clock is years ahead would expire producers that still have retries in flight (F5).
const expiryMinBatches = 1024

// Limits bound the size of a table. They must be the same on all nodes.
type Limits struct {
	// Max is how many producers are remembered.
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
// pressure. It is not safe for concurrent use; the owning log guards it.
type Table struct {
	limits Limits

	byID map[int64]*producer
	// The producers form a circular list, ordered by their last batches. ends is its sentinel, not a real producer:
	// ends.newer is the oldest producer, and ends.older is the newest. The list points to ends, so never copy a Table.
	ends producer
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
	// clock and ticks are the table's values at this producer's last batch.
	clock        int64
	ticks        uint64
	newer, older *producer
}

type producedBatch struct {
	firstSeq, lastSeq int32
	base, last        vtop.Offset
}

// New returns an empty table.
func New(limits Limits) *Table {
	t := &Table{limits: limits, byID: map[int64]*producer{}}
	t.ends.newer, t.ends.older = &t.ends, &t.ends
	return t
}

// Len is the number of producers known.
func (t *Table) Len() int { return len(t.byID) }

// Check validates a batch from an idempotent producer on the leader. It returns nil, nil if the batch should be
// appended. An unknown producer may begin with any sequence number (D4).
func (t *Table) Check(b batch.Batch) (*Duplicate, error) {
	p := t.byID[b.ProducerID()]
	if p == nil {
		return nil, nil
	}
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
	for i := p.count - 1; i >= 0; i-- {
		if p.last[i].firstSeq == first && p.last[i].lastSeq == last {
			return &Duplicate{Base: p.last[i].base, Last: p.last[i].last}, nil
		}
	}
	if want := batch.AddSequence(p.last[p.count-1].lastSeq, 1); first != want {
		return nil, fmt.Errorf("producer %d epoch %d sends sequence %d, want %d: %w", p.id, epoch, first, want,
			vtop.ErrOutOfOrderSequence)
	}
	return nil, nil
}

// Add records a stamped batch. It validates nothing, because the batch is already in the log.
func (t *Table) Add(b batch.Batch) {
	id := b.ProducerID()
	if id == batch.NoProducer {
		return
	}
	t.ticks++
	t.clock = max(t.clock, b.MaxTimestamp())
	p := t.byID[id]
	if p == nil {
		p = &producer{id: id}
		t.byID[id] = p
	} else {
		p.unlink()
	}
	t.pushNewest(p)
	if p.epoch != b.ProducerEpoch() {
		p.epoch, p.count = b.ProducerEpoch(), 0
	}
	if p.count == lastBatches {
		copy(p.last[:], p.last[1:])
		p.count--
	}
	p.last[p.count] = producedBatch{b.BaseSequence(), b.LastSequence(), b.BaseOffset(), b.LastOffset()}
	p.count++
	p.clock, p.ticks = t.clock, t.ticks
	t.evict()
}

func (t *Table) evict() {
	for len(t.byID) > t.limits.Max || len(t.byID) > 0 && t.expired(t.ends.newer) {
		p := t.ends.newer
		p.unlink()
		delete(t.byID, p.id)
	}
}

func (t *Table) expired(p *producer) bool {
	return t.clock-p.clock > t.limits.Expiry.Milliseconds() && t.ticks-p.ticks >= expiryMinBatches
}

func (p *producer) unlink() { p.newer.older, p.older.newer = p.older, p.newer }

func (t *Table) pushNewest(p *producer) {
	p.older, p.newer = t.ends.older, &t.ends
	p.older.newer, p.newer.older = p, p
}

// The encoding used in snapshots and manifests, oldest producer first, with field sizes in bytes:
//
//	8 clock, 8 ticks, 4 count, then for each producer:
//	8 id, 2 epoch, 8 clock, 8 ticks, 1 batches, then for each batch: 4 first sequence, 4 last sequence, 8 base, 8 last
const (
	producerSize = 8 + 2 + 8 + 8 + 1
	producedSize = 4 + 4 + 8 + 8
)

// Encode returns the canonical bytes of the state: equal tables give equal bytes.
func (t *Table) Encode() []byte {
	b := make([]byte, 0, 20+len(t.byID)*(producerSize+2*producedSize))
	b = binary.BigEndian.AppendUint64(b, uint64(t.clock))
	b = binary.BigEndian.AppendUint64(b, t.ticks)
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.byID)))
	for p := t.ends.newer; p != &t.ends; p = p.newer {
		b = binary.BigEndian.AppendUint64(b, uint64(p.id))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(p.clock))
		b = binary.BigEndian.AppendUint64(b, p.ticks)
		b = append(b, byte(p.count))
		for _, last := range p.last[:p.count] {
			b = binary.BigEndian.AppendUint32(b, uint32(last.firstSeq))
			b = binary.BigEndian.AppendUint32(b, uint32(last.lastSeq))
			b = binary.BigEndian.AppendUint64(b, uint64(last.base))
			b = binary.BigEndian.AppendUint64(b, uint64(last.last))
		}
	}
	return b
}

// Decode parses the output of Encode. Empty input is the empty state. It rejects input that Encode could not have
// written, so that each state has one encoding.
func Decode(limits Limits, data []byte) (*Table, error) {
	t := New(limits)
	if len(data) == 0 {
		return t, nil
	}
	r := codec.Reader{Rest: data}
	t.clock, t.ticks = int64(r.U64()), r.U64()
	count := int64(r.U32())
	if count*(producerSize+producedSize) > int64(len(r.Rest)) {
		return nil, fmt.Errorf("producer state: %w: %d producers in %d bytes", vtop.ErrDamaged, count, len(data))
	}
	var ticks uint64
	for range count {
		p := &producer{id: int64(r.U64()), epoch: int16(r.U16()), clock: int64(r.U64()), ticks: r.U64(), count: int(r.U8())}
		if p.count < 1 || p.count > lastBatches || t.byID[p.id] != nil || p.ticks <= ticks || p.ticks > t.ticks ||
			p.clock > t.clock {
			return nil, fmt.Errorf("producer state: %w: producer %d", vtop.ErrDamaged, p.id)
		}
		ticks = p.ticks
		for i := range p.count {
			p.last[i] = producedBatch{int32(r.U32()), int32(r.U32()), vtop.Offset(r.U64()), vtop.Offset(r.U64())}
		}
		t.byID[p.id] = p
		t.pushNewest(p)
	}
	if err := r.Done(); err != nil {
		return nil, fmt.Errorf("producer state: %w", err)
	}
	return t, nil
}

// Info describes one idempotent producer.
type Info struct {
	ID    int64
	Epoch int16
	// LastSequence is the sequence number of its last record.
	LastSequence int32
	// Clock is the highest batch timestamp in the range as of this producer's last batch, in Unix milliseconds.
	Clock int64
}

// List returns up to limit producers, most recent writer first.
func (t *Table) List(limit int) []Info {
	out := make([]Info, 0, max(min(limit, len(t.byID)), 0))
	for p := t.ends.older; p != &t.ends && len(out) < limit; p = p.older {
		out = append(out, Info{ID: p.id, Epoch: p.epoch, LastSequence: p.last[p.count-1].lastSeq, Clock: p.clock})
	}
	return out
}
