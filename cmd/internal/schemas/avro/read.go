package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

func (n *node) appendJSON(dst, data []byte) ([]byte, error) {
	r := reader{in: data, out: dst}
	if n.isBareBytes() {
		r.binary(n, r.take(int64(len(data))))
	} else {
		r.value(n, 0)
	}
	switch {
	case r.err != nil && r.field != "":
		return nil, fmt.Errorf("field %s: %w", r.field, r.err)
	case r.err == nil && len(r.in) > 0:
		return nil, fmt.Errorf("its last field ends at byte %d of %d", len(data)-len(r.in), len(data))
	}
	return r.out, r.err
}

// reader allocates only its output. Every value adds to that, so the limit on its size also limits the time.
type reader struct {
	in, out []byte
	// err is the first error, and field the innermost field that it is in. After an error, reads return zeros.
	err   error
	field string
}

func (r *reader) fail(err error) {
	if r.err == nil && err != nil {
		r.err, r.in = err, nil
	}
}

func (r *reader) add(out []byte, err error) {
	r.out = out
	r.fail(err)
}

var errCut = errors.New("the data ends too early")

func (r *reader) long() int64 {
	n, size := binary.Varint(r.in)
	if size == 0 {
		r.fail(errCut)
	} else if size < 0 {
		r.fail(errors.New("a number has more than 64 bits"))
	} else {
		r.in = r.in[size:]
	}
	return n
}

func (r *reader) take(size int64) (data []byte) {
	if size < 0 || size > int64(len(r.in)) {
		r.fail(fmt.Errorf("the length is %d, but the data has only %s", size, phrase.Counted(len(r.in), "more byte")))
		return nil
	}
	data, r.in = r.in[:size], r.in[size:]
	return data
}

// bits reads a little-endian number of up to eight bytes.
func (r *reader) bits(size int) uint64 {
	var data [8]byte
	if len(r.in) < size {
		r.fail(errCut)
	}
	r.in = r.in[copy(data[:size], r.in):]
	return binary.LittleEndian.Uint64(data[:])
}

func (r *reader) value(n *node, depth int) {
	if len(r.out) > jsontext.MaxBytes {
		r.fail(jsontext.ErrTooLarge)
	} else if depth > jsontext.MaxDepth {
		r.fail(jsontext.ErrTooDeep)
	}
	if r.err != nil {
		return
	}
	switch n.kind {
	case kindNull:
		r.out = append(r.out, "null"...)
	case kindBoolean:
		b := r.bits(1)
		if r.out = strconv.AppendBool(r.out, b == 1); b > 1 {
			r.fail(fmt.Errorf("a boolean is %d, and not 0 or 1", b))
		}
	case kindInt, kindLong:
		r.integer(n)
	case kindFloat:
		r.out = jsontext.AppendFloat(r.out, float64(math.Float32frombits(uint32(r.bits(4)))), 32)
	case kindDouble:
		r.out = jsontext.AppendFloat(r.out, math.Float64frombits(r.bits(8)), 64)
	case kindString:
		r.add(jsontext.AppendString(r.out, r.take(r.long())))
	case kindBytes:
		r.binary(n, r.take(r.long()))
	case kindFixed:
		r.binary(n, r.take(int64(n.size)))
	case kindEnum, kindUnion:
		r.choice(n, depth)
	case kindArray:
		r.blocks(n, '[', ']', depth)
	case kindMap:
		r.blocks(n, '{', '}', depth)
	case kindRecord:
		r.record(n, depth)
	}
}

func (r *reader) integer(n *node) {
	switch i := r.long(); {
	case n.kind == kindInt && !fits32(i):
		r.fail(fmt.Errorf("an int is %d, which has more than 32 bits", i))
	case n.clock != nil:
		r.out = n.clock.append(r.out, i)
	default:
		r.out = strconv.AppendInt(r.out, i, 10)
	}
}

func (r *reader) binary(n *node, data []byte) {
	switch {
	case r.err != nil:
	case n.precision > 0:
		r.add(jsontext.AppendDecimal(r.out, data, n.scale))
	case n.uuid:
		r.out = fmt.Appendf(r.out, `"%x-%x-%x-%x-%x"`, data[:4], data[4:6], data[6:8], data[8:10], data[10:])
	default:
		r.add(jsontext.AppendBytes(r.out, data))
	}
}

func (r *reader) choice(n *node, depth int) {
	i := r.long()
	if i < 0 || i >= int64(len(n.members)) {
		r.fail(fmt.Errorf("the index is %d, but %s has %s", i, n.name, phrase.Counted(len(n.members), "choice")))
		return
	}
	switch m := &n.members[i]; {
	case n.kind == kindEnum:
		r.out = append(r.out, m.quoted...)
	case m.tagged:
		r.out = append(append(append(r.out, '{'), m.quoted...), ':')
		r.value(m.node, depth+1)
		r.out = append(r.out, '}')
	default:
		start := len(r.out)
		r.value(m.node, depth) // a union can't directly contain a union
		// NaN is a string, and a time after the year 9999 a number. Neither may pass for the other branch.
		if s := m.shape(); n.mixed && r.err == nil &&
			(s == shapeNumber && r.out[start] == '"' || s == shapeString && r.out[start] != '"') {
			r.out = append(slices.Insert(r.out, start, slices.Concat([]byte("{"), m.quoted, []byte(":"))...), '}')
		}
	}
}

// blocks reads an array or a map. A negative count is followed by the size of its block.
func (r *reader) blocks(n *node, opening, closing byte, depth int) {
	r.out = append(r.out, opening)
	start := len(r.out)
	for count := r.long(); count != 0; count = r.long() {
		if count < 0 {
			count = -max(count, -math.MaxInt64)
			r.long()
		}
		for ; count > 0 && r.err == nil; count-- {
			if len(r.out) > start {
				r.out = append(r.out, ',')
			}
			if n.kind == kindMap {
				r.add(jsontext.AppendString(r.out, r.take(r.long())))
				r.out = append(r.out, ':')
			}
			r.value(n.items, depth+1)
		}
	}
	r.out = append(r.out, closing)
}

func (r *reader) record(n *node, depth int) {
	r.out = append(r.out, '{')
	for i := range n.members {
		m := &n.members[i]
		if i > 0 {
			r.out = append(r.out, ',')
		}
		r.out = append(append(r.out, m.quoted...), ':')
		if r.value(m.node, depth+1); r.err != nil {
			if r.field == "" {
				r.field = m.name
			}
			return
		}
	}
	r.out = append(r.out, '}')
}
