package batch

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/vtop-log/vtop"
)

const (
	// MaxPlainBytes limits the decompressed records of a batch that is edited or recompressed. It leaves room below
	// the largest stored batch, 64 MiB, for records that grow when they are compressed.
	MaxPlainBytes = 60 << 20
	// MaxOffsets is the largest number of offsets that compaction lets one batch cover.
	MaxOffsets = math.MaxInt32
	// noTimestamp is Kafka's value for a missing timestamp.
	noTimestamp = -1
)

// Entry is the part of a record that compaction needs. Key is nil if the record has none.
type Entry struct {
	Offset    vtop.Offset
	Key       []byte
	Tombstone bool
}

func (c *cursor) entry() Entry {
	return Entry{Offset: c.offset(), Key: c.key, Tombstone: c.value == nil}
}

// Editor removes records from one batch after another, and reuses its memory. The zero value is ready to use.
type Editor struct {
	coders
	start cursor
	kept  []byte
	out   Batch
}

type coders struct {
	decompressor
	compressor
}

// Open decompresses a batch that has passed CheckStored, and validates all its records. The other methods work on the
// batch that was opened last, and only if Open succeeded. Their results are valid until the next call.
func (e *Editor) Open(b Batch) error {
	plain, err := e.records(b, MaxPlainBytes)
	if err != nil {
		return err
	}
	e.start = newCursor(b, plain)
	c := e.start
	for c.next() {
	}
	return c.err
}

// Entries iterates over the records in order.
func (e *Editor) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for c := e.start; c.next() && yield(c.entry()); {
		}
	}
}

// Filter returns a batch with the records that keep accepts, or nil if it accepts none. The records keep their offsets
// and timestamps. The result begins at base, which may be below the base offset of the batch, unless it would then
// have too many offsets or bytes. If nothing changes, Filter returns the batch itself.
func (e *Editor) Filter(base vtop.Offset, keep func(Entry) bool) Batch {
	c, b := e.start, e.start.batch
	if b.LastOffset()-base >= MaxOffsets || len(c.rest) > MaxPlainBytes/2 { // longer deltas less than double a record
		base = b.BaseOffset()
	}
	e.kept = e.kept[:0]
	count, latest := int32(0), int64(math.MinInt64)
	for c.next() {
		if keep(c.entry()) {
			e.kept = c.appendTo(e.kept, base)
			count, latest = count+1, max(latest, c.timestamp())
		}
	}
	if count == 0 {
		return nil
	}
	if count == b.Count() && base == b.BaseOffset() {
		return b
	}
	e.out = append(append(e.out[:0], b[:HeaderSize]...), e.compress(b.Codec(), DefaultLevel, e.kept)...)
	e.out.Stamp(base, b.Epoch())
	if b.ProducerID() != NoProducer { // a record's sequence number is the base sequence plus its offset delta
		sequence := AddSequence(b.BaseSequence(), int32(base-b.BaseOffset()))
		binary.BigEndian.PutUint32(e.out[offBaseSequence:], uint32(sequence))
	}
	binary.BigEndian.PutUint32(e.out[offCount:], uint32(count))
	binary.BigEndian.PutUint64(e.out[offMaxTimestamp:], uint64(latest))
	e.out.SetLastOffset(b.LastOffset())
	return e.out
}

// appendTo encodes the current record for a batch that begins at base.
func (c *cursor) appendTo(out []byte, base vtop.Offset) []byte {
	var room [binary.MaxVarintLen64]byte
	delta := binary.AppendVarint(room[:0], int64(c.offset()-base))
	out = binary.AppendVarint(out, int64(len(c.before)+len(delta)+len(c.after)))
	return append(append(append(out, c.before...), delta...), c.after...)
}

// SetLastOffset makes the batch cover the offsets up to last, at most MaxOffsets, and computes the CRC again.
func (b Batch) SetLastOffset(last vtop.Offset) {
	binary.BigEndian.PutUint32(b[offLastDelta:], uint32(last-b.BaseOffset()))
	b.Reseal()
}

// Empty returns a batch without records that covers the offsets from base to last, at most MaxOffsets.
func Empty(base, last vtop.Offset, epoch vtop.Epoch) Batch {
	b := Build(Spec{Base: base, Epoch: epoch})
	b.SetLastOffset(last)
	return b
}
