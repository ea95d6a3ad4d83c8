package batch

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
)

// Spec describes the batch that Build creates.
type Spec struct {
	// Base and Epoch are the offset and the epoch that a leader would set.
	Base  vtop.Offset
	Epoch vtop.Epoch
	Codec Codec
	// Producer is nil for a producer that is not idempotent.
	Producer *Producer
	// Records of the batch. Their Offset fields are ignored: offsets count up from Base. The first record's time becomes
	// the base timestamp.
	Records []Record
}

// Producer has the fields of an idempotent producer.
type Producer struct {
	ID       int64
	Epoch    int16
	Sequence int32
}

// Build creates a batch that passes Check if it has at least one record. It panics if the codec does not exist.
func Build(spec Spec) Batch { return build(spec, func(i int) int64 { return int64(i) }) }

// build is Build for records whose distances from Base may have gaps.
func build(spec Spec, offsetDelta func(i int) int64) Batch {
	const usualFields = 16
	size := HeaderSize
	for i := range spec.Records {
		size += usualFields + len(spec.Records[i].Key) + len(spec.Records[i].Value)
	}
	b := make(Batch, HeaderSize, size)
	var baseTime, maxTime int64 = noTimestamp, noTimestamp
	var fields []byte
	for i, r := range spec.Records {
		if i == 0 {
			baseTime, maxTime = r.Timestamp, r.Timestamp
		}
		maxTime = max(maxTime, r.Timestamp)
		fields = appendFields(fields[:0], r, r.Timestamp-baseTime, offsetDelta(i))
		b = appendBytes(b, fields)
	}
	producer := Producer{ID: NoProducer, Epoch: -1, Sequence: -1}
	if spec.Producer != nil {
		producer = *spec.Producer
	}
	b.Stamp(spec.Base, spec.Epoch)
	b[offMagic] = Magic
	binary.BigEndian.PutUint16(b[offAttributes:], uint16(spec.Codec))
	binary.BigEndian.PutUint32(b[offLastDelta:], uint32(offsetDelta(len(spec.Records)-1)))
	binary.BigEndian.PutUint64(b[offBaseTimestamp:], uint64(baseTime))
	binary.BigEndian.PutUint64(b[offMaxTimestamp:], uint64(maxTime))
	binary.BigEndian.PutUint64(b[offProducerID:], uint64(producer.ID))
	binary.BigEndian.PutUint16(b[offProducerEpoch:], uint16(producer.Epoch))
	binary.BigEndian.PutUint32(b[offBaseSequence:], uint32(producer.Sequence))
	binary.BigEndian.PutUint32(b[offCount:], uint32(len(spec.Records)))
	if spec.Codec != CodecNone {
		c := builders.Get().(*compressor)
		b = slices.Concat(b[:HeaderSize], Batch(c.compress(spec.Codec, DefaultLevel, b[HeaderSize:])))
		builders.Put(c)
	}
	b.Reseal()
	return b
}

// builders keeps the encoders of Build, because a new one costs more than a small batch.
var builders = sync.Pool{New: func() any { return new(compressor) }}

// Reseal computes the length and the CRC32C again, after the batch was edited.
func (b Batch) Reseal() {
	binary.BigEndian.PutUint32(b[offLength:], uint32(len(b)-LengthEnd))
	binary.BigEndian.PutUint32(b[offCRC:], b.ComputeCRC())
}

// appendFields appends a record without its length.
func appendFields(fields []byte, r Record, timeDelta, offsetDelta int64) []byte {
	fields = append(fields, 0)
	fields = binary.AppendVarint(fields, timeDelta)
	fields = binary.AppendVarint(fields, offsetDelta)
	fields = appendBytes(fields, r.Key)
	fields = appendBytes(fields, r.Value)
	fields = binary.AppendVarint(fields, int64(len(r.Headers)))
	for _, h := range r.Headers {
		fields = binary.AppendVarint(fields, int64(len(h.Key)))
		fields = append(fields, h.Key...)
		fields = appendBytes(fields, h.Value)
	}
	return fields
}

func appendBytes(out, value []byte) []byte {
	if value == nil {
		return binary.AppendVarint(out, -1)
	}
	return append(binary.AppendVarint(out, int64(len(value))), value...)
}
