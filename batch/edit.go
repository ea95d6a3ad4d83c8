package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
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
	// wideDelta is the last offset delta of a wide batch, which has the real one in its base timestamp.
	wideDelta = math.MaxInt32
	// noTimestamp is Kafka's value for a missing timestamp.
	noTimestamp = -1
)

// Entry is the part of a record that compaction needs. Key is nil if the record has none.
type Entry struct {
	Offset    vtop.Offset
	Key       []byte
	Tombstone bool
}

func (s *scanner) entry() Entry {
	e := Entry{Offset: s.offset(), Tombstone: s.valueLength < 0}
	if s.keyLength >= 0 {
		e.Key = s.key
	}
	return e
}

// Editor removes records from one batch after another, and reuses its memory. It keeps the records of a small batch in
// memory, and decompresses a large one again for each call. The zero value is ready to use.
type Editor struct {
	coders
	batch Batch
	// all has all records, or is nil if they must be decompressed with the window needed.
	all    []byte
	needed int
	size   int64 // of the records
	key    []byte
	out    Batch
}

// Open decompresses a batch that has passed CheckStored, and validates all its records. The other methods work on the
// batch that was opened last, and only if Open succeeded. Their results are valid until the next call.
func (e *Editor) Open(b Batch) (err error) {
	e.batch = b
	if e.all, err = e.readAll(b, inMemory, smallWindow); err != nil && !errors.Is(err, vtop.ErrBatchTooLarge) {
		return err
	}
	return withEitherWindow(func(window int) error {
		e.needed = window
		s := e.rewind()
		s.key = nil
		for s.next() {
		}
		e.size = s.position()
		return s.err
	})
}

// rewind returns a scanner in front of the first record.
func (e *Editor) rewind() scanner {
	s := scanPlain(e.batch, e.all)
	if e.all == nil {
		s = e.scan(e.batch, MaxPlainBytes, e.needed)
	}
	if e.key == nil {
		e.key = make([]byte, 0, 1<<10)
	}
	s.key = e.key
	return s
}

// Entries iterates over the records in order.
func (e *Editor) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for s := e.rewind(); s.next() && yield(s.entry()); {
		}
	}
}

// Filter returns a batch with the records that keep accepts, or nil if it accepts none. The records keep their offsets
// and timestamps. The result begins at base, which may be below the base offset of the batch, unless it would then
// have too many offsets or bytes. If nothing changes, Filter returns the batch itself.
func (e *Editor) Filter(base vtop.Offset, keep func(Entry) bool) Batch {
	s, b := e.rewind(), e.batch
	if b.LastOffset()-base >= MaxOffsets || e.size > MaxPlainBytes/2 { // longer deltas less than double a record
		base = b.BaseOffset()
	}
	e.begin(b.Codec(), DefaultLevel)
	count, latest := int32(0), int64(math.MinInt64)
	for s.head() {
		if keep(s.entry()) {
			s.writeHead(&e.compressor, base)
			s.teeTo(&e.compressor)
			count, latest = count+1, max(latest, s.timestamp())
		}
		s.tail()
		s.teeTo(nil)
	}
	if s.err != nil {
		panic(fmt.Sprintf("batch: records that Open has read cannot be read again: %v", s.err))
	}
	if count == 0 {
		return nil
	}
	if count == b.Count() && base == b.BaseOffset() {
		return b
	}
	e.out = append(append(e.out[:0], b[:HeaderSize]...), e.finish()...)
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

// writeHead encodes the current record up to its value, for a batch that begins at base.
func (s *scanner) writeHead(c *compressor, base vtop.Offset) {
	var room [6 * binary.MaxVarintLen64]byte
	const reserved = binary.MaxVarintLen64 // for the length
	fields := append(room[reserved:reserved], s.attributes)
	fields = binary.AppendVarint(fields, s.timeDelta)
	fields = binary.AppendVarint(fields, int64(s.offset()-base))
	fields = binary.AppendVarint(fields, s.keyLength)
	valueLength := binary.AppendVarint(fields[len(fields):], s.valueLength)
	size := int64(len(fields)+len(s.key)+len(valueLength)) + s.end - s.valueStart
	c.write(binary.AppendVarint(room[:0], size))
	c.write(fields)
	c.write(s.key)
	c.write(valueLength)
}

// SetLastOffset makes the batch cover the offsets up to last, at most MaxOffsets, and computes the CRC again.
func (b Batch) SetLastOffset(last vtop.Offset) {
	binary.BigEndian.PutUint32(b[offLastDelta:], uint32(last-b.BaseOffset()))
	b.Reseal()
}

// Empty returns a batch without records that covers the offsets from base to last. With more than MaxOffsets, the batch
// is wide. Only vtop reads that form, from feature level 17 on, so it must not reach a client.
func Empty(base, last vtop.Offset, epoch vtop.Epoch) Batch {
	b := Build(Spec{Base: base, Epoch: epoch})
	if last-base >= MaxOffsets {
		binary.BigEndian.PutUint64(b[offBaseTimestamp:], uint64(last-base))
		last = base + wideDelta
	}
	b.SetLastOffset(last)
	return b
}

// ClearProducer turns a batch of records from another cluster into one without a producer. It keeps only the attributes
// that a reader needs, so the batch also leaves its transaction, and loses Kafka's delete horizon. It computes the CRC
// again, so the caller must have verified that.
func (b Batch) ClearProducer() {
	binary.BigEndian.PutUint16(b[offAttributes:], b.Attributes()&(maskCodec|maskLogAppendTime))
	for i := offProducerID; i < offCount; i++ {
		b[i] = 0xff // the id, the epoch and the sequence become -1
	}
	b.Reseal()
}
