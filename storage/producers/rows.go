package producers

import (
	"encoding/binary"
	"math/bits"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// A row is a producer in a form that has mostly small numbers: each column says how a field differs from its expected
// value. The arithmetic wraps around, so every producer has a row, whatever its values. Rows exist only in memory.
type row [columns]uint64

const (
	// colID, colClock, colTicks and colFirst are XORed with the origin. colFirst is 0 without an open span.
	colID = iota
	colClock
	colTicks
	colFirst
	// colState has the epoch, openBit and the number of batches.
	colState
	// colMarker has the number of the last marker plus one, and the flags. It is 0 for noTransactions.
	colMarker
	// colOffsets begins two columns for each batch: its distance from the previous batch, and its length. The oldest
	// batch has its base offset instead of a distance, XORed with the origin.
	colOffsets
	// colSequences begins one column for each batch. It is 0 if the sequence numbers follow those of the previous batch
	// and are as many as the offsets. So the oldest batch has its first sequence number here.
	colSequences = colOffsets + 2*lastBatches
	columns      = colSequences + lastBatches

	openBit    = 1 << 3
	epochShift = 4
	flagBits   = 2
)

// origin has the values of the first producer that a table has packed. Others usually share their high bytes.
type origin struct {
	id, clock int64
	ticks     uint64
	offset    vtop.Offset
}

// pack fills an empty row.
func (o *origin) pack(p *producer, r *row) {
	r[colID], r[colClock], r[colTicks] = uint64(p.id^o.id), uint64(p.clock^o.clock), p.ticks^o.ticks
	r[colState] = uint64(uint16(p.epoch))<<epochShift | uint64(p.count)
	r[colMarker] = uint64(uint32(p.marker-noMarker))<<flagBits | uint64(p.flags())
	if p.first != NoSpan {
		r[colFirst], r[colState] = uint64(p.first^o.offset), r[colState]|openBit
	}
	offset, sequence := vtop.Offset(0), int32(0)
	for i := range p.last[:p.count] {
		b := &p.last[i]
		length := b.last - b.base
		r[colOffsets+2*i], r[colOffsets+2*i+1] = uint64(b.base-offset), uint64(length)
		r[colSequences+i] = uint64(uint32(b.firstSeq^sequence)) |
			uint64(b.lastSeq^batch.AddSequence(b.firstSeq, int32(length)))<<32
		offset, sequence = b.last, batch.AddSequence(b.lastSeq, 1)
	}
	if p.count > 0 {
		r[colOffsets] ^= uint64(o.offset)
	}
}

// unpack is the reverse of pack.
func (o *origin) unpack(r *row, p *producer) {
	p.id, p.clock, p.ticks = int64(r[colID])^o.id, int64(r[colClock])^o.clock, r[colTicks]^o.ticks
	p.epoch, p.count = int16(r[colState]>>epochShift), int(r[colState]%openBit)
	p.first, p.marker = NoSpan, int32(r[colMarker]>>flagBits)+noMarker
	p.setFlags(byte(r[colMarker]))
	if r[colState]&openBit != 0 {
		p.first = vtop.Offset(r[colFirst]) ^ o.offset
	}
	offset, sequence, mask := vtop.Offset(0), int32(0), o.offset
	for i := range p.last[:p.count] {
		b, length := &p.last[i], vtop.Offset(r[colOffsets+2*i+1])
		b.base = offset + (vtop.Offset(r[colOffsets+2*i]) ^ mask)
		b.last = b.base + length
		b.firstSeq = int32(r[colSequences+i]) ^ sequence
		b.lastSeq = int32(r[colSequences+i]>>32) ^ batch.AddSequence(b.firstSeq, int32(length))
		offset, sequence, mask = b.last, batch.AddSequence(b.lastSeq, 1), 0
	}
}

const (
	// pageRows is small, so that one large value widens few rows.
	pageRows = 32
	// word is the size of each read and write in a page, whatever the width of the column.
	word = 8
)

// A page stores rows. Each column has as many bytes as its largest value has needed, which is often none.
type page struct {
	// data has pageRows rows of stride bytes, and one word of padding.
	data   []byte
	widths [columns]uint8
	stride uint8
	// The columns from used on have no bytes, and the rows from filled on were never written.
	used, filled uint8
}

// masks has the largest value for each width. Its length spares a bounds check.
var masks = [256]uint64{0, 1<<8 - 1, 1<<16 - 1, 1<<24 - 1, 1<<32 - 1, 1<<40 - 1, 1<<48 - 1, 1<<56 - 1, 1<<64 - 1}

// column returns one value of row i.
func (g *page) column(i, column int) uint64 {
	at := i * int(g.stride)
	for _, width := range g.widths[:column] {
		at += int(width)
	}
	return binary.LittleEndian.Uint64(g.data[at:]) & masks[g.widths[column]]
}

// read copies row i into an empty row.
func (g *page) read(i int, r *row) {
	data, at := g.data, i*int(g.stride)
	for c, width := range g.widths[:g.used] {
		r[c] = binary.LittleEndian.Uint64(data[at:at+word:at+word]) & masks[width]
		at += int(width)
	}
}

// write sets row i, and widens the columns that are too narrow for it.
func (g *page) write(i int, r *row) {
	if g.data == nil || !g.tryWrite(i, r) {
		g.widen(r)
		g.tryWrite(i, r)
	}
	g.filled = max(g.filled, uint8(i+1))
}

// tryWrite reports whether all values fit. If not, row i is left with their low bytes.
func (g *page) tryWrite(i int, r *row) bool {
	data, at := g.data, i*int(g.stride)
	following := binary.LittleEndian.Uint64(data[at+int(g.stride):])
	var excess uint64
	for c, width := range g.widths[:g.used] {
		binary.LittleEndian.PutUint64(data[at:at+word:at+word], r[c])
		excess |= r[c] &^ masks[width]
		at += int(width)
	}
	binary.LittleEndian.PutUint64(data[at:], following)
	for _, value := range r[g.used:] {
		excess |= value
	}
	return excess == 0
}

// widen copies the rows into a layout that also fits r.
func (g *page) widen(r *row) {
	wide := page{filled: g.filled}
	for c, value := range r {
		wide.widths[c] = max(g.widths[c], uint8(bits.Len64(value)+7)/8)
		if wide.stride += wide.widths[c]; wide.widths[c] > 0 {
			wide.used = uint8(c + 1)
		}
	}
	wide.data = make([]byte, pageRows*int(wide.stride)+word)
	for i := range int(g.filled) {
		var old row
		g.read(i, &old)
		wide.tryWrite(i, &old)
	}
	*g = wide
}
