package batch

import (
	"encoding/binary"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
)

// A small batch can have MaxPlainBytes of records. turns limits how many are in memory, however many clients are
// connected (I13). The others wait.
var (
	turns      = make(chan struct{}, min(runtime.GOMAXPROCS(0), 8))
	idleCoders = sync.Pool{New: func() any { return new(coders) }}
)

func takeCoders() *coders {
	turns <- struct{}{}
	return idleCoders.Get().(*coders)
}

func returnCoders(c *coders) {
	idleCoders.Put(c)
	<-turns
}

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

// Inspect validates and summarizes the records of a batch that has passed Check. The errors are those of Records, with
// MaxPlainBytes as the limit. It does not allocate per record.
func (b Batch) Inspect() (s Summary, err error) {
	plain := []byte(b[HeaderSize:])
	if b.Codec() != CodecNone {
		coders := takeCoders()
		defer returnCoders(coders)
		if plain, err = coders.records(b, MaxPlainBytes); err != nil {
			return s, err
		}
	}
	s.MinTimestamp, s.MaxTimestamp = math.MaxInt64, math.MinInt64
	c := newCursor(b, plain)
	for c.next() {
		var delta [binary.MaxVarintLen64]byte
		s.LargestRecord = max(s.LargestRecord, len(c.before)+binary.PutVarint(delta[:], c.offsetDelta)+len(c.after))
		s.Keyless = s.Keyless || c.key == nil
		if at := c.timestamp(); at != noTimestamp {
			s.MinTimestamp, s.MaxTimestamp = min(s.MinTimestamp, at), max(s.MaxTimestamp, at)
		}
	}
	return s, c.err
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
	coders := takeCoders()
	defer returnCoders(coders)
	plain, err := coders.records(b, MaxPlainBytes)
	if err != nil {
		return true
	}
	c := newCursor(b, plain)
	for c.next() {
		if c.offset() >= offset {
			return true
		}
	}
	return c.err != nil
}

// Recompress returns a copy of a batch that has passed Check, with another codec. It returns b itself if b already has
// that codec. level is on Kafka's scale for the codec, or DefaultLevel. The errors are those of Inspect.
func (b Batch) Recompress(codec Codec, level int) (Batch, error) {
	if b.Codec() == codec {
		return b, nil
	}
	coders := takeCoders()
	defer returnCoders(coders)
	plain, err := coders.records(b, MaxPlainBytes)
	if err != nil {
		return nil, err
	}
	if len(plain) > MaxPlainBytes {
		return nil, tooLarge(MaxPlainBytes)
	}
	c := newCursor(b, plain)
	for c.next() { // the result must pass Check, which compares the size of uncompressed records with their count
	}
	if c.err != nil {
		return nil, c.err
	}
	out := slices.Concat(b[:HeaderSize], Batch(coders.compress(codec, level, plain)))
	binary.BigEndian.PutUint16(out[offAttributes:], b.Attributes()&^maskCodec|uint16(codec))
	out.Reseal()
	return out, nil
}
