package batch

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
)

// Decoder reads the records of one batch after another. Unlike Records, it keeps only one decompressed record in
// memory, and reuses its buffers. The zero value is ready to use.
type Decoder struct {
	decompressor decompressor
	record       []byte
	headers      []Header
}

// The limits of EachWithin. A header takes up to twenty times as much memory as in its batch, and its name is copied.
const (
	smallRecord    = 2 << 20
	maxHeaders     = 100_000
	maxHeaderNames = 1 << 20
)

// Each is like Batch.Records. The limit of Inspect applies to each record, and not to their sum.
func (d *Decoder) Each(b Batch, fn func(Record) error) error { return d.each(b, nil, fn) }

// EachWithin is Each for decoders that share a limit on memory. It calls reserve before it allocates more than a few
// megabytes, with all the bytes that it then needs. It has dropped its large buffers before each such call, and when it
// returns. An error of reserve ends it. So does a record with too many headers, as vtop.ErrBatchTooLarge.
func (d *Decoder) EachWithin(b Batch, reserve func(bytes int64) error, fn func(Record) error) error {
	defer func() {
		if d.decompressor.window == largeWindow {
			d.decompressor = decompressor{}
		}
		if cap(d.record) > smallRecord {
			d.record, d.headers = nil, nil
		}
	}()
	return d.each(b, reserve, fn)
}

// each has no limits if reserve is nil.
func (d *Decoder) each(b Batch, reserve func(int64) error, fn func(Record) error) error {
	visit := func(c *cursor) error {
		if reserve != nil && len(c.headers) > 2*maxHeaders {
			if err := checkHeaders(c.headers); err != nil {
				return err
			}
		}
		r := c.record(d.headers)
		d.headers = r.Headers
		return fn(r)
	}
	if b.Codec() == CodecNone || b.Count() == 0 {
		c := newCursor(b, b[HeaderSize:])
		for c.next() {
			if err := visit(&c); err != nil {
				return err
			}
		}
		return c.err
	}
	var visited int32 // a second attempt, with a larger window, skips these records
	return withEitherWindow(func(window int) error {
		if reserve != nil && window == largeWindow { // with the largest record, because the window can't be dropped for one
			d.record, d.headers = nil, nil
			if err := reserve(slowBytes); err != nil {
				return err
			}
		}
		in, c := d.decompressor.scan(b, math.MaxInt64, window).input, newCursor(b, nil)
		for {
			c.rest, c.key, c.value, c.headers = nil, nil, nil, nil
			if err := d.load(&in, b.expandedLimit(), reserve); err != nil {
				return err
			}
			if c.rest = d.record; !c.next() {
				return c.err
			}
			if c.done > visited {
				visited = c.done
				if err := visit(&c); err != nil {
					return err
				}
			}
		}
	})
}

// load reads the next record with its length into d.record, or as much of it as the stream has.
func (d *Decoder) load(in *input, limit int64, reserve func(int64) error) error {
	if d.record = d.record[:0]; !in.more() {
		return in.err
	}
	size := in.varint(binary.MaxVarintLen64)
	if size > limit {
		return tooLarge(limit)
	}
	if need := size + binary.MaxVarintLen64; need > int64(cap(d.record)) {
		if d.record, d.headers = nil, nil; reserve == nil || need+need/4 <= smallRecord {
			need += need / 4
		} else if err := reserve(size); err != nil {
			return err
		}
		d.record = make([]byte, 0, need)
	}
	d.record = binary.AppendVarint(d.record, size)
	if d.record = in.appendNext(d.record, size); in.bad {
		return in.err
	}
	return nil
}

// checkHeaders takes headers that a cursor has validated.
func checkHeaders(encoded []byte) error {
	var count, names int
	for r := (reader{rest: encoded}); len(r.rest) > 0; count++ {
		names += len(r.bytes(r.varint()))
		r.bytes(r.varint())
	}
	if count > maxHeaders || names > maxHeaderNames {
		return fmt.Errorf("%w: a record has %d headers with %d bytes of names, and the limits are %d and %d",
			vtop.ErrBatchTooLarge, count, names, maxHeaders, maxHeaderNames)
	}
	return nil
}
