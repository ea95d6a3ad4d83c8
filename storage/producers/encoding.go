package producers

import (
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
)

// The encoding used in snapshots, checkpoints and manifests, with field sizes in bytes:
//
//	8 clock, 8 ticks, 4 count
//	* 8 first open offset, 4 aborts, then for each abort: 8 producer id, 8 first, 8 marker, 8 stable
//	for each producer:
//	  8 id, 2 epoch, 8 clock, 8 ticks, 1 batches, then for each batch: 4 first sequence, 4 last sequence, 8 base, 8 last
//	  * 8 first offset of the open span, 4 number of the last marker, 1 flags
//
// The lines with * exist only in a state with transactions, which sets the top bit of count. The producers without an
// open span come first, oldest first. The others follow in the order of their spans.
//
// The aborts are those whose marker is in the segment that ends at this state, in the order of their markers. They are
// stored here so that they are written, hashed, copied and rebuilt together with the table.
const (
	producerSize = 8 + 2 + 8 + 8 + 1
	producedSize = 4 + 4 + 8 + 8
	abortSize    = 8 + 8 + 8 + 8

	hasTransactions = 1 << 31

	flagCommitted, flagUnsequenced = 1, 2
)

// Encode returns the canonical bytes of the state: equal tables give equal bytes.
func (t *Table) Encode() []byte { return t.EncodeWith(nil) }

// EncodeWith is like Encode, and includes the aborts that Apply has returned for the last segment.
func (t *Table) EncodeWith(aborts []Abort) []byte {
	b := make([]byte, 0, 20+t.Len()*(producerSize+2*producedSize)+len(aborts)*abortSize)
	b = binary.BigEndian.AppendUint64(b, uint64(t.clock))
	b = binary.BigEndian.AppendUint64(b, t.ticks)
	transactions := len(aborts) > 0 || t.hasTransactions()
	if transactions {
		b = binary.BigEndian.AppendUint32(b, uint32(t.Len())|hasTransactions)
		b = binary.BigEndian.AppendUint64(b, uint64(t.FirstOpen()))
		b = binary.BigEndian.AppendUint32(b, uint32(len(aborts)))
	} else {
		b = binary.BigEndian.AppendUint32(b, uint32(t.Len()))
	}
	for _, a := range aborts {
		for _, field := range [...]int64{a.ProducerID, int64(a.First), int64(a.Marker), int64(a.Stable)} {
			b = binary.BigEndian.AppendUint64(b, uint64(field))
		}
	}
	var spare producer
	for _, list := range [...]place{idleList, openList} {
		for at := range t.set.oldestFirst(list) {
			p := t.set.peek(at, &spare)
			if b = p.appendTo(b); transactions {
				b = p.appendSpan(b)
			}
		}
	}
	return b
}

func (t *Table) hasTransactions() bool {
	for at := range t.set.oldestFirst(idleList) {
		if t.set.hasTransactions(at) {
			return true
		}
	}
	return t.openCount > 0
}

func (p *producer) appendTo(b []byte) []byte {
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
	return b
}

func (s spanState) flags() (flags byte) {
	if s.committed {
		flags |= flagCommitted
	}
	if s.unsequenced {
		flags |= flagUnsequenced
	}
	return flags
}

func (s *spanState) setFlags(flags byte) {
	s.committed, s.unsequenced = flags&flagCommitted != 0, flags&flagUnsequenced != 0
}

func (s spanState) appendSpan(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(s.first))
	return append(binary.BigEndian.AppendUint32(b, uint32(s.marker)), s.flags())
}

// Summary is the beginning of an encoded state.
type Summary struct {
	// FirstOpen is what Table.FirstOpen returned.
	FirstOpen vtop.Offset
	// Aborts is the number of aborts.
	Aborts int
}

// header has the fields in front of the aborts.
type header struct {
	Summary
	clock        int64
	ticks        uint64
	count        int64
	transactions bool
}

func readHeader(r *codec.Reader) header {
	h := header{Summary: Summary{FirstOpen: NoSpan}, clock: int64(r.U64()), ticks: r.U64(), count: int64(r.U32())}
	if h.transactions = h.count >= hasTransactions; h.transactions {
		h.count, h.FirstOpen, h.Aborts = h.count-hasTransactions, vtop.Offset(r.U64()), int(r.U32())
	}
	return h
}

// Summarize reads the beginning of a state whose checksum has been verified. Its time does not depend on the size.
func Summarize(data []byte) Summary { return readHeader(&codec.Reader{Rest: data}).Summary }

// FirstAborted returns the lowest offset of the aborts in a state whose checksum has been verified, or NoSpan.
func FirstAborted(data []byte) vtop.Offset {
	r := &codec.Reader{Rest: data}
	first := NoSpan
	for left := readHeader(r).Aborts; left > 0 && !r.Bad; left-- {
		first = min(first, readAbort(r).First)
	}
	return first
}

// Decode parses the output of Encode or EncodeWith. Empty input is the empty state. It rejects input that they could
// not have written, so that each state has one encoding.
func Decode(limits Limits, data []byte) (*Table, error) {
	t, _, err := DecodeWith(limits, data)
	return t, err
}

// DecodeWith is like Decode, and also returns the aborts.
func DecodeWith(limits Limits, data []byte) (*Table, []Abort, error) {
	t := New(limits)
	if len(data) == 0 {
		return t, nil, nil
	}
	aborts, err := t.decode(&codec.Reader{Rest: data})
	if err != nil {
		return nil, nil, fmt.Errorf("producer state: %w", err)
	}
	return t, aborts, nil
}

func (t *Table) decode(r *codec.Reader) ([]Abort, error) {
	h := readHeader(r)
	t.clock, t.ticks = h.clock, h.ticks
	if h.Aborts < 0 || h.count*producerSize+int64(h.Aborts)*abortSize > int64(len(r.Rest)) {
		return nil, fmt.Errorf("%w: %d producers and %d aborts in %d bytes", vtop.ErrDamaged, h.count, h.Aborts, len(r.Rest))
	}
	aborts, err := readAborts(r, h.Aborts)
	if err != nil {
		return nil, err
	}
	t.set = newSet(int(h.count))
	for range h.count {
		if p, ok := readProducer(r, h.transactions); !ok || !t.load(&p) {
			return nil, fmt.Errorf("%w: producer %d", vtop.ErrDamaged, p.id)
		}
	}
	if h.FirstOpen != t.FirstOpen() || h.transactions != (len(aborts) > 0 || t.hasTransactions()) {
		return nil, fmt.Errorf("%w: the header does not match the producers' transactions", vtop.ErrDamaged)
	}
	return aborts, r.Done()
}

func readAborts(r *codec.Reader, count int) (aborts []Abort, _ error) {
	var last Abort
	for range count {
		a := readAbort(r)
		if a.First < last.Stable || a.Marker <= max(a.First, last.Marker) || a.Stable < last.Stable {
			return nil, fmt.Errorf("%w: the abort at offset %d is out of order", vtop.ErrDamaged, a.Marker)
		}
		aborts, last = append(aborts, a), a
	}
	return aborts, nil
}

func readAbort(r *codec.Reader) Abort {
	span := vtop.AbortedSpan{ProducerID: int64(r.U64()), First: vtop.Offset(r.U64()), Marker: vtop.Offset(r.U64())}
	return Abort{span, vtop.Offset(r.U64())}
}

// readProducer reads one producer, and reports whether its fields are consistent.
func readProducer(r *codec.Reader, transactions bool) (producer, bool) {
	p := producer{id: int64(r.U64()), epoch: int16(r.U16()), clock: int64(r.U64()), ticks: r.U64(), count: int(r.U8()),
		spanState: noTransactions}
	if p.count > lastBatches {
		return p, false
	}
	for i := range p.count {
		p.last[i] = producedBatch{int32(r.U32()), int32(r.U32()), vtop.Offset(r.U64()), vtop.Offset(r.U64())}
	}
	var flags byte
	if transactions {
		p.first, p.marker, flags = vtop.Offset(r.U64()), int32(r.U32()), r.U8()
		p.setFlags(flags)
	}
	switch {
	case flags > flagCommitted|flagUnsequenced || p.first < 0 || p.marker < noMarker:
		return p, false
	case p.count == 0: // only a marker leaves a producer without batches
		return p, p.marker != noMarker && p.first == NoSpan
	}
	return p, !p.unsequenced && (p.marker != noMarker || !p.committed)
}

// load adds a decoded producer, and reports whether it may follow the earlier ones.
func (t *Table) load(p *producer) bool {
	if t.set.find(p.id) != nil || p.ticks == 0 || p.ticks > t.ticks || p.clock > t.clock {
		return false
	}
	newest := t.set.links[p.list()].older
	t.set.add(p)
	if p.first == NoSpan {
		return t.openCount == 0 && (newest == idleList || p.ticks > t.set.ticks(newest))
	}
	t.openCount++
	return newest == openList || p.first > t.set.first(newest)
}
