package producers

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// plainTable is a model of Table that keeps whole producers in two slices, oldest first.
type plainTable struct {
	limits     Limits
	idle, open []*producer
	byID       map[int64]*producer
	clock      int64
	ticks      uint64
}

func (m *plainTable) add(b batch.Batch) {
	m.ticks++
	p := m.byID[b.ProducerID()]
	if p == nil {
		p = &producer{id: b.ProducerID(), epoch: b.ProducerEpoch(), spanState: noTransactions}
		m.byID[p.id], p.unsequenced = p, true
	}
	isP := func(other *producer) bool { return other == p }
	m.idle = slices.DeleteFunc(m.idle, isP)
	if b.IsControl() {
		if b.ProducerEpoch() > p.epoch {
			p.epoch, p.count, p.unsequenced = b.ProducerEpoch(), 0, false
		}
		p.first, p.marker, p.committed = NoSpan, b.Marker().Number, b.Marker().Commit
		m.open = slices.DeleteFunc(m.open, isP)
	} else {
		m.addBatch(p, b)
	}
	if p.clock, p.ticks = m.clock, m.ticks; p.first == NoSpan {
		m.idle = append(m.idle, p)
	}
	for len(m.idle) > m.limits.Max || len(m.idle) > 0 && m.clock-m.idle[0].clock > m.limits.Expiry.Milliseconds() &&
		m.ticks-m.idle[0].ticks >= expiryMinBatches {
		delete(m.byID, m.idle[0].id)
		m.idle = m.idle[1:]
	}
}

func (m *plainTable) addBatch(p *producer, b batch.Batch) {
	m.clock = max(m.clock, b.MaxTimestamp())
	var window []producedBatch
	if p.epoch == b.ProducerEpoch() {
		window = slices.Clone(p.last[:p.count])
	}
	window = append(window, producedBatch{b.BaseSequence(), b.LastSequence(), b.BaseOffset(), b.LastOffset()})
	p.epoch, p.count, p.unsequenced = b.ProducerEpoch(), copy(p.last[:], window[max(len(window)-lastBatches, 0):]), false
	if b.IsTransactional() && p.first == NoSpan {
		p.first, m.open = b.BaseOffset(), append(m.open, p)
	}
}

func (m *plainTable) encode() []byte {
	all := slices.Concat(m.idle, m.open)
	transactions := slices.ContainsFunc(all, func(p *producer) bool { return p.spanState != noTransactions })
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(m.clock)), m.ticks)
	if b = binary.BigEndian.AppendUint32(b, uint32(len(all))); transactions {
		b[16] |= 0x80
		b = append(binary.BigEndian.AppendUint64(b, uint64(m.firstOpen())), 0, 0, 0, 0)
	}
	for _, p := range all {
		if b = p.appendTo(b); transactions {
			b = p.appendSpan(b)
		}
	}
	return b
}

func (m *plainTable) firstOpen() vtop.Offset {
	if len(m.open) == 0 {
		return NoSpan
	}
	return m.open[0].first
}

func (m *plainTable) list() (out []Info) {
	newest := slices.Clone(m.idle)
	slices.Reverse(newest)
	for _, p := range slices.Concat(m.open, newest) {
		out = append(out, p.info())
	}
	return out
}

// randomLog makes batches whose fields are mostly ordinary, and sometimes of any size.
type randomLog struct {
	*rand.Rand
	model *plainTable
	ids   []int64
	// active is how many of the ids write at present. One in odd values is unusual.
	active, odd  int
	transactions bool
	end          vtop.Offset
	ms           int64
}

func (l *randomLog) value(usual int64, bits int) int64 {
	if l.IntN(l.odd) > 0 {
		return usual
	}
	return int64(l.Uint64() >> (64 - 1 - l.IntN(bits)))
}

func (l *randomLog) next() batch.Batch {
	if l.IntN(700) == 0 {
		l.active = 1 + l.IntN(len(l.ids))>>l.IntN(8)
	}
	from := batch.Producer{ID: l.ids[l.IntN(l.active)]}
	if p := l.model.byID[from.ID]; p != nil {
		from.Epoch, from.Sequence = p.epoch, batch.AddSequence(p.lastSequence(), 1)
	}
	from.Epoch, from.Sequence = int16(l.value(int64(from.Epoch), 16)), int32(l.value(int64(from.Sequence), 32))
	l.end, l.ms = l.end+vtop.Offset(l.value(0, 48)), l.ms+l.value(1, 44)
	b := producerBatch(0, 0, 0, 1)
	if l.transactions && l.IntN(4) == 0 {
		b = marker(from.ID, max(from.Epoch, 0), int32(l.value(1, 31)), l.IntN(2) == 0)
		b.Stamp(l.end, 1)
	} else {
		b.SetTransactional(l.transactions && l.IntN(3) == 0)
		rewrite(b, from, l.end, int32(max(l.value(3, 31), 1)), l.ms)
	}
	l.end = b.LastOffset() + 1
	return b
}

// The table keeps exactly what the model keeps, while it grows, shrinks and is reloaded, and for values of every size.
func TestTable_MatchesAPlainModel(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		limits := Limits{Max: []int{0, 1, 40, 300, 10_000}[seed%5], Expiry: time.Second}
		table, model := New(limits), &plainTable{limits: limits, byID: map[int64]*producer{}}
		log := &randomLog{Rand: random, model: model, ids: []int64{math.MaxInt64, 0, math.MinInt64}, active: 400,
			odd: []int{2, 30, 2000}[seed%3], transactions: seed%2 == 0}
		for id := range int64(log.active) {
			log.ids = append(log.ids, log.value(id, 63))
		}
		for step := range 6000 {
			b := log.next()
			table.Add(b)
			model.add(b)
			if table.Len() != len(model.byID) || table.FirstOpen() != model.firstOpen() {
				t.Fatalf("seed %d, step %d: %d producers and a span at %d, want %d and %d", seed, step, table.Len(),
					table.FirstOpen(), len(model.byID), model.firstOpen())
			}
			if id := log.ids[random.IntN(len(log.ids))]; random.IntN(2) == 0 && !knowsRetries(table, id, model.byID[id]) {
				t.Fatalf("seed %d, step %d: wrong answer for producer %d: %+v", seed, step, id, model.byID[id])
			}
			if random.IntN(50) > 0 {
				continue
			}
			state := model.encode()
			if !bytes.Equal(table.Encode(), state) || !slices.Equal(table.List(math.MaxInt), model.list()) {
				t.Fatalf("seed %d, step %d: got %v, want %v", seed, step, table.List(math.MaxInt), model.list())
			}
			if again, err := Decode(limits, state); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			} else if random.IntN(20) == 0 {
				table = again
			}
		}
	}
}

// knowsRetries reports whether the table finds each batch in the window of p, which is nil for an unknown producer.
func knowsRetries(table *Table, id int64, p *producer) bool {
	if p == nil {
		return !table.HasBatch(id, 0) && !table.HasMarker(batch.Marker{ProducerID: id})
	}
	b := producerBatch(0, 0, 0, 1)
	for _, old := range p.last[:p.count] {
		rewrite(b, batch.Producer{ID: id, Epoch: p.epoch, Sequence: old.firstSeq}, 0, int32(old.last-old.base+1), 0)
		want, _ := p.checkSequence(b, 0)
		if dup, err := table.Check(b); err != nil || dup == nil || *dup != *want {
			return false
		}
	}
	return table.HasBatch(id, p.epoch) == (p.count > 0)
}
