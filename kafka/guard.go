package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// errMalformed means that a request does not match the layout of its API and version. The protocol has no response
// for that, so the connection is closed.
var errMalformed = errors.New("malformed request")

// Limits for one request (I13). kmsg allocates slices for the lengths that a request declares, up to 32 bytes for
// each byte of the request. So the guard first checks that every declared element is present, and that these limits
// hold.
const (
	maxElements = 100_000
	maxTags     = 128
	maxTagBytes = 64 << 10
	// A name applies to the elements of the arrays after it, and can appear in an error for each. maxExcess limits what
	// names longer than any valid topic name add in this way.
	usualName = 255
	maxExcess = 4 << 20
	// elementCost is the maximum memory, in bytes, needed to decode, process and respond to one array element.
	// Elements beyond the first freeElements are reserved in the work budget, so that large requests take turns.
	elementCost  = 1 << 10
	freeElements = 64
	// Fetch and Produce need less for each range, and a connection has more of them for free.
	rangeCost  = 512
	freeRanges = 512
)

// kind is the wire encoding of a request field.
type kind uint8

const (
	kInt8 kind = iota
	kInt16
	kInt32
	kInt64
	kString         // int16 length, or compact
	kNullableString // the same, null allowed
	kBytes          // int32 length or compact, null allowed
	kArray          // int32 count or compact; elements are structs of fields
	kNullableArray  // the same, null allowed
	kInt32s         // array of int32, not structs: no tags
	kNullableInt32s
	kInt64s
	kStrings // array of strings, not structs
	kNullableStrings
	kUUID
	kNullableStruct // int8: -1 for null, else the fields of elem follow
)

// field describes a request field. It exists from version since, and is removed in version before unless that is 0.
// Shapes omit tagged fields, because the guard skips all tags, up to its limits.
type field struct {
	kind   kind
	since  int16
	before int16
	elem   []field
}

// The fields from which apiTable builds the shapes of requests. A boolean is an i8.
var (
	i8, i16, i32, i64    = field{kind: kInt8}, field{kind: kInt16}, field{kind: kInt32}, field{kind: kInt64}
	uuid, blob           = field{kind: kUUID}, field{kind: kBytes}
	str, nullStr         = field{kind: kString}, field{kind: kNullableString}
	strs, nullStrs       = field{kind: kStrings}, field{kind: kNullableStrings}
	i32s, nullI32s, i64s = field{kind: kInt32s}, field{kind: kNullableInt32s}, field{kind: kInt64s}
)

func array(elem ...field) field      { return field{kind: kArray, elem: elem} }
func nullArray(elem ...field) field  { return field{kind: kNullableArray, elem: elem} }
func nullStruct(elem ...field) field { return field{kind: kNullableStruct, elem: elem} }

// from and below limit the versions that have the field.
func (f field) from(version int16) field  { return field{f.kind, version, f.before, f.elem} }
func (f field) below(version int16) field { return field{f.kind, f.since, version, f.elem} }

// guard walks through a request of a given shape, and rejects it unless every declared element is present.
type guard struct {
	src      []byte
	flexible bool
	version  int16
	limit    int // maximum for elements
	elements int
	tags     int
	tagBytes int
	excess   int
}

// check validates a body against the API's shape and counts its array elements. Errors wrap errMalformed. As in
// Kafka, bytes after the last field are ignored. It allocates only on error.
func (a *api) check(version int16, flexible bool, body []byte) (elements int, err error) {
	g := guard{src: body, flexible: flexible, version: version, limit: a.elementLimit()}
	if err := g.fields(a.shape); err != nil {
		return 0, fmt.Errorf("%w: %s: %w at byte %d of %d", errMalformed, a.name, err, len(body)-len(g.src), len(body))
	}
	return g.elements, nil
}

var (
	errShort     = errors.New("unexpected end of the request")
	errNull      = errors.New("null in a non-nullable field")
	errTooMany   = errors.New("too many elements")
	errTags      = fmt.Errorf("more than %d tags or %d bytes of tags", maxTags, maxTagBytes)
	errLongNames = errors.New("too many elements for a name of this length")
	errUvarint   = errors.New("length does not fit 32 bits")
	errNegative  = errors.New("negative length")
)

func (g *guard) fields(shape []field) error {
	name := 0 // the longest string so far
	for i := range shape {
		f, size, elements := &shape[i], len(g.src), g.elements
		if g.version < f.since || f.before > 0 && g.version >= f.before {
			continue
		}
		if err := g.field(f); err != nil {
			return err
		}
		if f.kind == kString {
			name = max(name, size-len(g.src))
		}
		if g.excess += max(name-usualName, 0) * (g.elements - elements); g.excess > maxExcess {
			return errLongNames
		}
	}
	if g.flexible {
		return g.tagSection()
	}
	return nil
}

func (g *guard) field(f *field) error {
	switch f.kind {
	case kInt8:
		return g.skip(1)
	case kInt16:
		return g.skip(2)
	case kInt32:
		return g.skip(4)
	case kInt64:
		return g.skip(8)
	case kString:
		return g.sized(2, false)
	case kNullableString:
		return g.sized(2, true)
	case kBytes:
		return g.sized(4, true)
	case kUUID:
		return g.skip(16)
	case kNullableStruct:
		return g.nullableStruct(f.elem)
	case kInt32s, kNullableInt32s:
		return g.array(f.kind == kNullableInt32s, func() error { return g.skip(4) })
	case kInt64s:
		return g.array(false, func() error { return g.skip(8) })
	case kStrings, kNullableStrings:
		return g.array(f.kind == kNullableStrings, func() error { return g.sized(2, false) })
	default:
		return g.array(f.kind == kNullableArray, func() error { return g.fields(f.elem) })
	}
}

// nullableStruct walks a null marker byte and, unless it is null, the struct after it.
func (g *guard) nullableStruct(elem []field) error {
	if len(g.src) == 0 {
		return errShort
	}
	null := int8(g.src[0]) == -1 // kmsg treats only -1 as null
	g.src = g.src[1:]
	if null {
		return nil
	}
	return g.fields(elem)
}

func (g *guard) skip(n int) error {
	if n > len(g.src) {
		return errShort
	}
	g.src = g.src[n:]
	return nil
}

// sized walks a string or bytes: the length has width bytes, or is compact.
func (g *guard) sized(width int, nullable bool) error {
	n, err := g.length(width)
	switch {
	case err != nil:
		return err
	case n < 0 && !nullable:
		return errNull
	case n < 0:
		return nil
	}
	return g.skip(n)
}

func (g *guard) array(nullable bool, elem func() error) error {
	n, err := g.length(4)
	switch {
	case err != nil:
		return err
	case n < 0 && !nullable:
		return errNull
	case n > len(g.src): // every element takes a byte at least
		return errShort
	}
	for ; n > 0; n-- {
		if g.elements++; g.elements > g.limit {
			return fmt.Errorf("%w: the limit is %d", errTooMany, g.limit)
		}
		if err := elem(); err != nil {
			return err
		}
	}
	return nil
}

// length reads a length; -1 means null. The caller must check that enough bytes follow.
func (g *guard) length(width int) (int, error) {
	if g.flexible {
		n, err := g.uvarint()
		return int(n) - 1, err
	}
	if width > len(g.src) {
		return 0, errShort
	}
	var n int
	if width == 2 {
		n = int(int16(binary.BigEndian.Uint16(g.src)))
	} else {
		n = int(int32(binary.BigEndian.Uint32(g.src)))
	}
	g.src = g.src[width:]
	if n < -1 {
		return 0, errNegative
	}
	return n, nil
}

// uvarint reads at most five bytes. It rejects values above 2^31-1, which kmsg would treat as negative.
func (g *guard) uvarint() (uint32, error) {
	n, size := binary.Uvarint(g.src)
	if size == 0 {
		return 0, errShort
	}
	if size < 0 || size > 5 || n > 1<<31-1 {
		return 0, errUvarint
	}
	g.src = g.src[size:]
	return uint32(n), nil
}

func (g *guard) tagSection() error {
	count, err := g.uvarint()
	if err != nil {
		return err
	}
	for ; count > 0; count-- {
		if _, err := g.uvarint(); err != nil {
			return err
		}
		size, err := g.uvarint()
		if err != nil {
			return err
		}
		g.tags++
		g.tagBytes += int(size)
		if g.tags > maxTags || g.tagBytes > maxTagBytes {
			return errTags
		}
		if err := g.skip(int(size)); err != nil {
			return err
		}
	}
	return nil
}
