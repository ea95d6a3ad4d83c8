package batch

import (
	"encoding/binary"
	"math"
)

// Decoder reads the records of one batch after another. Unlike Records, it keeps only one decompressed record in
// memory, and reuses its buffers. The zero value is ready to use.
type Decoder struct {
	decompressor decompressor
	record       []byte
	headers      []Header
}

// Each is like Batch.Records. The limit of Inspect applies to each record, and not to their sum.
func (d *Decoder) Each(b Batch, fn func(Record) error) error {
	if b.Codec() == CodecNone || b.Count() == 0 {
		return eachPlain(b, b[HeaderSize:], fn)
	}
	var visited int32 // a second attempt, with a larger window, skips these records
	return withEitherWindow(func(window int) error {
		in, c := d.decompressor.scan(b, math.MaxInt64, window).input, newCursor(b, nil)
		for {
			if err := d.load(&in, b.expandedLimit()); err != nil {
				return err
			}
			if c.rest = d.record; !c.next() {
				return c.err
			}
			if c.done > visited {
				r := c.record(d.headers)
				visited, d.headers = c.done, r.Headers
				if err := fn(r); err != nil {
					return err
				}
			}
		}
	})
}

// load reads the next record with its length into d.record, or as much of it as the stream has.
func (d *Decoder) load(in *input, limit int64) error {
	if d.record = d.record[:0]; !in.more() {
		return in.err
	}
	size := in.varint(binary.MaxVarintLen64)
	if size > limit {
		return tooLarge(limit)
	}
	if need := size + binary.MaxVarintLen64; need > int64(cap(d.record)) {
		d.record = make([]byte, 0, need+need/4)
	}
	d.record = binary.AppendVarint(d.record, size)
	if d.record = in.appendNext(d.record, size); in.bad {
		return in.err
	}
	return nil
}
