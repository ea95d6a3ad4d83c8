package batch

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
)

// Summary describes the records of a batch.
type Summary struct {
	// Keyless reports whether a record has no key. An empty key is a key.
	Keyless bool
	// MinTimestamp and MaxTimestamp ignore records without a timestamp. If no record has one, the minimum is above the
	// maximum.
	MinTimestamp, MaxTimestamp int64
	// LargestRecord is the size of the largest record in bytes, without its length field.
	LargestRecord int
}

// Inspect validates and summarizes the records of a batch that has passed Check. The errors are those of Records. The
// limit is 256 MiB, or 32 times the size of the batch if that is more. Inspect reads the records as a stream, and does
// not allocate per record.
func (b Batch) Inspect() (Summary, error) {
	sum, _, err := b.InspectContext(context.Background(), nil)
	return sum, err
}

// InspectContext is like Inspect, but also returns the size of the decompressed records, and stops waiting for its turn
// when ctx ends. Batches that expand far wait for each other, which can take long. slow, unless it is nil, is called
// before that wait.
func (b Batch) InspectContext(ctx context.Context, slow func()) (sum Summary, size int64, err error) {
	sum, size, _, err = b.inspect(ctx, slow)
	return sum, size, err
}

// inspect also reports whether more data follows the first gzip member.
func (b Batch) inspect(ctx context.Context, slow func()) (sum Summary, size int64, concatenated bool, err error) {
	if b.Codec() == CodecNone {
		sum, size, err = summarize(scanPlain(b, b[HeaderSize:]))
		return sum, size, false, err
	}
	if err := b.checkFraming(); err != nil {
		return sum, 0, false, err
	}
	err = b.inTurn(ctx, b.expandedLimit(), slow, func(c *coders, s scanner) (err error) {
		sum, size, err = summarize(s)
		concatenated = b.Codec() == CodecGzip && c.gzip.members > 1
		return err
	})
	return sum, size, concatenated, err
}

func summarize(s scanner) (Summary, int64, error) {
	sum := Summary{MinTimestamp: math.MaxInt64, MaxTimestamp: math.MinInt64}
	s.strict = true
	for s.next() {
		sum.LargestRecord = max(sum.LargestRecord, int(s.size))
		sum.Keyless = sum.Keyless || s.keyLength < 0
		if at := s.timestamp(); at != noTimestamp {
			sum.MinTimestamp, sum.MaxTimestamp = min(sum.MinTimestamp, at), max(sum.MaxTimestamp, at)
		}
	}
	return sum, s.position(), s.err
}

// Find returns the first record whose offset is at least from and whose timestamp is at least ts, in a batch that has
// passed CheckStored. The errors are those of Inspect, but Find does not look at the records after the result.
func (b Batch) Find(from vtop.Offset, ts int64) (at vtop.TimeOffset, found bool, err error) {
	search := func(_ *coders, s scanner) error {
		for s.head() {
			if s.offset() >= from && s.timestamp() >= ts {
				at, found = vtop.TimeOffset{Timestamp: s.timestamp(), Offset: s.offset(), Epoch: b.Epoch()}, true
				return nil
			}
			if !s.tail() {
				break
			}
		}
		return s.err
	}
	if b.Codec() == CodecNone {
		err = search(nil, scanPlain(b, b[HeaderSize:]))
	} else {
		err = b.inTurn(context.Background(), b.expandedLimit(), nil, search)
	}
	return at, found, err
}

// HasRecordFrom reports whether a batch that has passed CheckStored has a record at or above an offset. It decodes the
// records only if the offset is inside a batch with gaps. If they cannot be decoded, it returns true.
func (b Batch) HasRecordFrom(offset vtop.Offset) bool {
	if b.Count() == 0 || offset > b.LastOffset() {
		return false
	}
	if offset < b.BaseOffset()+vtop.Offset(b.Count()) {
		return true
	}
	_, found, err := b.Find(offset, math.MinInt64)
	return found || err != nil
}

// Recompress returns a copy of a batch that has passed Check, with another codec. It returns b itself if b already has
// that codec. level is on Kafka's scale for the codec, or DefaultLevel. The errors are those of Records, with
// MaxPlainBytes as the limit.
func (b Batch) Recompress(codec Codec, level int) (out Batch, err error) {
	if b.Codec() == codec {
		return b, nil
	}
	if b.Codec() == CodecNone && len(b)-HeaderSize > MaxPlainBytes {
		return nil, tooLarge(MaxPlainBytes)
	}
	return b.compressAgain(context.Background(), nil, codec, level)
}

func (b Batch) compressAgain(ctx context.Context, slow func(), codec Codec, level int) (out Batch, err error) {
	err = b.inTurn(ctx, MaxPlainBytes, slow, func(c *coders, s scanner) error {
		c.begin(codec, level)
		s.teeTo(&c.compressor)
		for s.next() { // the result must pass Check, which compares the size of uncompressed records with their count
		}
		if s.err != nil {
			return s.err
		}
		s.teeTo(nil)
		out = slices.Concat(b[:HeaderSize], Batch(c.finish()))
		return nil
	})
	if err != nil {
		return nil, err
	}
	binary.BigEndian.PutUint16(out[offAttributes:], b.Attributes()&^maskCodec|uint16(codec))
	out.Reseal()
	return out, nil
}
