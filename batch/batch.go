package batch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"math"

	"github.com/vtop-log/vtop"
)

// Batch is one complete record batch of format 2. It aliases the buffer that it was parsed from. The accessors read
// only the header, so they also work for a Batch that has just the first HeaderSize bytes; they panic if there are
// fewer, which Parse never returns. They do not validate anything: call Check first for data from a client, a peer or
// a disk.
type Batch []byte

// ErrTruncated: the buffer ends in the middle of a batch. It wraps vtop.ErrCorruptBatch.
var ErrTruncated = fmt.Errorf("%w: the data ends in the middle of the batch", vtop.ErrCorruptBatch)

// castagnoli is the table that makes hash/crc32 use the processor's CRC32C instruction.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// PeekSize returns the size in bytes of the batch at the start of b. It needs the first LengthEnd bytes, and returns
// ErrTruncated if there are fewer. It returns vtop.ErrCorruptBatch if the length is too small.
func PeekSize(b []byte) (int, error) {
	if len(b) < LengthEnd {
		return 0, fmt.Errorf("%w: got %d bytes, need at least %d to read the length", ErrTruncated, len(b), LengthEnd)
	}
	length := int32(binary.BigEndian.Uint32(b[offLength:]))
	if length <= offMagic-LengthEnd {
		return 0, fmt.Errorf("%w: invalid length %d", vtop.ErrCorruptBatch, length)
	}
	return LengthEnd + int(length), nil
}

// Parse returns the first batch of b and the rest. It checks only that the batch is complete, has format 2 and is not
// larger than maxBytes (0 means no limit); for everything else, see Check. The errors wrap ErrTruncated,
// vtop.ErrCorruptBatch, vtop.ErrBatchTooLarge or vtop.ErrUnsupportedBatch. It allocates only for errors.
func Parse(b []byte, maxBytes int) (first Batch, rest []byte, err error) {
	size, err := PeekSize(b)
	if err != nil {
		return nil, b, err
	}
	if maxBytes > 0 && size > maxBytes {
		return nil, b, fmt.Errorf("%w: it has %d bytes, at most %d are allowed", vtop.ErrBatchTooLarge, size, maxBytes)
	}
	if len(b) > offMagic && b[offMagic] != Magic {
		return nil, b, fmt.Errorf("%w: magic is %d, must be %d", vtop.ErrUnsupportedBatch, b[offMagic], Magic)
	}
	if size < HeaderSize {
		return nil, b, fmt.Errorf("%w: it has %d bytes, but the header alone needs %d", vtop.ErrCorruptBatch, size,
			HeaderSize)
	}
	if size > len(b) {
		return nil, b, fmt.Errorf("%w: got %d of %d bytes", ErrTruncated, len(b), size)
	}
	return Batch(b[:size:size]), b[size:], nil
}

// All iterates over the batches of a buffer. It stops at the end or at the first error of Parse, which it yields.
func All(b []byte) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) {
		for len(b) > 0 {
			first, rest, err := Parse(b, 0)
			if !yield(first, err) || err != nil {
				return
			}
			b = rest
		}
	}
}

// BaseOffset is the first offset that the batch covers. After compaction, it may have no record.
func (b Batch) BaseOffset() vtop.Offset {
	return vtop.Offset(binary.BigEndian.Uint64(b[offBase:]))
}

// LastOffset is the last offset that the batch covers. The next batch of the log begins one above it.
func (b Batch) LastOffset() vtop.Offset {
	delta := b.LastOffsetDelta()
	if delta == wideDelta && b.Count() == 0 {
		return b.BaseOffset() + vtop.Offset(b.BaseTimestamp())
	}
	return b.BaseOffset() + vtop.Offset(delta)
}

// Size is the size of the batch in bytes according to its header. For a complete batch, it equals len(b).
func (b Batch) Size() int {
	return LengthEnd + int(int32(binary.BigEndian.Uint32(b[offLength:])))
}

// Epoch is the leader epoch under which the batch was appended.
func (b Batch) Epoch() vtop.Epoch {
	return vtop.Epoch(binary.BigEndian.Uint32(b[offEpoch:]))
}

// Magic is the number of the batch format.
func (b Batch) Magic() int8 { return int8(b[offMagic]) }

// CRC is the checksum in the header. Check compares it with the data.
func (b Batch) CRC() uint32 { return binary.BigEndian.Uint32(b[offCRC:]) }

// ComputeCRC returns the checksum that the header must have.
func (b Batch) ComputeCRC() uint32 { return crc32.Checksum(b[offAttributes:], castagnoli) }

// Attributes returns the attribute bits.
func (b Batch) Attributes() uint16 { return binary.BigEndian.Uint16(b[offAttributes:]) }

// Codec is the compression of the records.
func (b Batch) Codec() Codec { return Codec(b.Attributes() & maskCodec) }

// LastOffsetDelta is the difference between LastOffset and BaseOffset, except in a wide batch: see Empty.
func (b Batch) LastOffsetDelta() int32 { return int32(binary.BigEndian.Uint32(b[offLastDelta:])) }

// HasAppendTime reports whether all records have the time at which the leader appended them, which is MaxTimestamp.
func (b Batch) HasAppendTime() bool { return b.Attributes()&maskLogAppendTime != 0 }

// SetAppendTime sets one time for all records, in milliseconds since 1970. The producer's times stay in the records,
// but are no longer used. It computes the CRC again, so the batch must have passed Check before.
func (b Batch) SetAppendTime(ms int64) {
	binary.BigEndian.PutUint16(b[offAttributes:], b.Attributes()|maskLogAppendTime)
	b.SetMaxTimestamp(ms)
}

// SetMaxTimestamp corrects MaxTimestamp. It computes the CRC again, so the batch must have passed Check before.
func (b Batch) SetMaxTimestamp(ms int64) {
	binary.BigEndian.PutUint64(b[offMaxTimestamp:], uint64(ms))
	binary.BigEndian.PutUint32(b[offCRC:], b.ComputeCRC())
}

// BaseTimestamp is the producer's time of the first record, in milliseconds.
func (b Batch) BaseTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[offBaseTimestamp:])) }

// MaxTimestamp is the latest time of a record, in milliseconds: the producer's, or that of all records if
// HasAppendTime.
func (b Batch) MaxTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[offMaxTimestamp:])) }

// ProducerID is the id of the idempotent producer, or NoProducer.
func (b Batch) ProducerID() int64 { return int64(binary.BigEndian.Uint64(b[offProducerID:])) }

// ProducerEpoch is the epoch of the producer id.
func (b Batch) ProducerEpoch() int16 { return int16(binary.BigEndian.Uint16(b[offProducerEpoch:])) }

// BaseSequence is the producer's sequence number of the first record.
func (b Batch) BaseSequence() int32 { return int32(binary.BigEndian.Uint32(b[offBaseSequence:])) }

// LastSequence is the producer's sequence number of the last record. The numbers wrap: see AddSequence.
func (b Batch) LastSequence() int32 { return AddSequence(b.BaseSequence(), b.LastOffsetDelta()) }

// Count is the number of records according to the header.
func (b Batch) Count() int32 { return int32(binary.BigEndian.Uint32(b[offCount:])) }

// Stamp sets the base offset and the leader epoch. The CRC covers neither.
func (b Batch) Stamp(base vtop.Offset, epoch vtop.Epoch) {
	binary.BigEndian.PutUint64(b[offBase:], uint64(base))
	binary.BigEndian.PutUint32(b[offEpoch:], uint32(epoch))
}

// AddSequence returns the sequence number that comes n records after sequence. Sequence numbers go from 0 to 2^31-1
// and then start again at 0.
func AddSequence(sequence, n int32) int32 {
	return int32((int64(sequence) + int64(n)) & math.MaxInt32)
}
