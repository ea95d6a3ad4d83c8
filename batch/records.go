package batch

import (
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
)

// Record is one record of a batch.
type Record struct {
	Offset vtop.Offset
	// Timestamp in milliseconds: the producer's, or that of the whole batch if HasAppendTime.
	Timestamp int64
	// Key and Value are nil if the record has none. An empty one is not nil.
	Key, Value []byte
	Headers    []Header
}

// Header is a header of a record. Value is nil if it has none.
type Header struct {
	Key   string
	Value []byte
}

// Records calls fn for each record of the batch, in order. It stops at the first error of fn and returns it. If the
// records are compressed and have more than limit bytes when decompressed, it returns vtop.ErrBatchTooLarge;
// uncompressed batches have no limit. If a record does not match the header or its own length, it returns
// vtop.ErrCorruptBatch, after fn was called for the records before it. The batch must have passed CheckStored.
//
// The data that fn gets aliases the batch or a buffer, and is valid only until fn returns. Do not call Records while
// producing: it allocates as much memory as the decompressed records need.
func (b Batch) Records(limit int, fn func(Record) error) error {
	var plain []byte
	err := withEitherWindow(func(window int) (err error) {
		plain, err = new(decompressor).readAll(b, limit, window)
		return err
	})
	if err != nil {
		return err
	}
	return eachPlain(b, plain, fn)
}

// eachPlain visits records that are in memory.
func eachPlain(b Batch, plain []byte, fn func(Record) error) error {
	var record Record
	c := newCursor(b, plain)
	for c.next() {
		record = c.record(record.Headers)
		if err := fn(record); err != nil {
			return err
		}
	}
	return c.err
}

// cursor decodes records that are in memory one by one, without allocating. A record has these fields:
//
//	length | attributes int8 (unused) | timestamp delta | offset delta | key length, key | value length, value |
//	header count, and for each: key length, key, value length, value
//
// All but the attributes are zigzag varints or bytes.
type cursor struct {
	batch Batch
	rest  []byte
	done  int32
	err   error

	// The current record.
	timeDelta, offsetDelta int64
	key, value, headers    []byte
}

func newCursor(b Batch, plain []byte) cursor { return cursor{batch: b, rest: plain, offsetDelta: -1} }

// next moves to the next record. It returns false at the end, and at an invalid record, for which it sets err.
func (c *cursor) next() bool {
	count := c.batch.Count()
	if c.done >= count {
		if len(c.rest) != 0 {
			c.err = fmt.Errorf("%w: %d bytes after the last of %d records", vtop.ErrCorruptBatch, len(c.rest), count)
		}
		return false
	}
	r := reader{rest: c.rest}
	length := r.varint()
	fields := r.bytes(length)
	previous, last := c.offsetDelta, int64(c.batch.LastOffsetDelta())-int64(count-1-c.done)
	switch {
	case r.bad || length < 0:
		c.err = fmt.Errorf("length is %d, but %d bytes are left", length, len(c.rest))
	case !c.decode(fields):
		c.err = fmt.Errorf("its fields do not match its length of %d bytes", length)
	case c.offsetDelta <= previous || c.offsetDelta > last:
		c.err = fmt.Errorf("offset delta is %d, must be %d to %d", c.offsetDelta, previous+1, last)
	default:
		c.rest = r.rest
		c.done++
		return true
	}
	c.err = fmt.Errorf("%w: record %d of %d: %w", vtop.ErrCorruptBatch, c.done, count, c.err)
	return false
}

// decode reads the fields after the length, and reports whether they are valid.
func (c *cursor) decode(fields []byte) bool {
	r := reader{rest: fields}
	r.bytes(1)
	c.timeDelta = r.varint()
	c.offsetDelta = r.varint()
	c.key = r.bytes(r.varint())
	c.value = r.bytes(r.varint())
	count := r.varint()
	c.headers = r.rest
	for range count {
		if name := r.bytes(r.varint()); name == nil {
			return false
		}
		r.bytes(r.varint())
	}
	return !r.bad && count >= 0 && len(r.rest) == 0
}

// record returns the current record. It reuses the memory of headers.
func (c *cursor) record(headers []Header) Record {
	headers = headers[:0]
	for r := (reader{rest: c.headers}); len(r.rest) > 0; {
		headers = append(headers, Header{Key: string(r.bytes(r.varint())), Value: r.bytes(r.varint())})
	}
	return Record{Offset: c.offset(), Timestamp: c.timestamp(), Key: c.key, Value: c.value, Headers: headers}
}

func (c *cursor) offset() vtop.Offset { return c.batch.BaseOffset() + vtop.Offset(c.offsetDelta) }

func (c *cursor) timestamp() int64 {
	if c.batch.HasAppendTime() {
		return c.batch.MaxTimestamp()
	}
	return c.batch.BaseTimestamp() + c.timeDelta
}

// reader reads values from the start of rest. bad is set if a value was missing or invalid.
type reader struct {
	rest []byte
	bad  bool
}

// varint reads a zigzag varint of at most 64 bits.
func (r *reader) varint() int64 {
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		r.bad, r.rest = true, nil
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// bytes reads n bytes; nil for a negative n, which means that there is no value.
func (r *reader) bytes(n int64) []byte {
	if n < 0 {
		return nil
	}
	if n > int64(len(r.rest)) {
		r.bad, r.rest = true, nil
		return nil
	}
	taken := r.rest[:n:n]
	r.rest = r.rest[n:]
	return taken
}
