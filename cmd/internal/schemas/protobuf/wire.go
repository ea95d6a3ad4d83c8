package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

// This file splits a message into its fields. The library's dynamic messages would do that too, but they take three
// times as long, can't limit their memory, and panic for some malformed maps. FuzzSchema compares the two.

// item is one occurrence of a field. It has either bytes or bits.
type item struct {
	field    protoreflect.FieldDescriptor
	bytes    []byte
	bits     uint64
	order    int32
	wireType protowire.Type
}

// maxItems limits the items of the messages that are open at a time. A packed list is one item.
const maxItems = 250_000

var errTooManyItems = fmt.Errorf("it has more than %d values", maxItems)

// split appends the items of a message to r.items and returns them, in the order of the fields' declarations.
// Extensions come last. unknown has the fields that the schema lacks, or has with another type.
func (r *reader) split(d protoreflect.MessageDescriptor, data []byte) (items []item, unknown []byte, err error) {
	start, hasOneof := len(r.items), false
	for len(data) > 0 {
		it, number, size := consume(data)
		if errors.Is(protowire.ParseError(size), io.ErrUnexpectedEOF) && number > 0 {
			return nil, nil, fmt.Errorf("field %d of %s is longer than the data", number, d.FullName())
		} else if size < 0 || number > protowire.MaxValidNumber {
			return nil, nil, fmt.Errorf("%s has an invalid or incomplete field", d.FullName())
		} else if len(r.items) == maxItems {
			return nil, nil, errTooManyItems
		}
		if it.field, it.order = r.fieldOf(d, number); it.field == nil || !fits(it.field, it.wireType) {
			unknown = append(unknown, data[:size]...)
		} else {
			r.items, hasOneof = append(r.items, it), hasOneof || it.field.ContainingOneof() != nil
		}
		if data = data[size:]; it.wireType == protowire.StartGroupType {
			if err := r.reread(size); err != nil {
				return nil, nil, err
			}
		}
	}
	if items = r.items[start:]; hasOneof {
		items = withoutReplaced(d, items)
	}
	slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.order, b.order) })
	return items, unknown, nil
}

// reread counts bytes that are copied or scanned once more, which could happen at each level.
func (r *reader) reread(bytes int) error {
	if r.rereadBytes += bytes; r.rereadBytes > 4*jsontext.MaxBytes {
		return jsontext.ErrTooLarge
	}
	return nil
}

// consume reads a tag and its value. A negative size is an error of protowire.
func consume(data []byte) (it item, number protowire.Number, size int) {
	number, wireType, tagSize := protowire.ConsumeTag(data)
	if tagSize < 0 {
		return it, 0, tagSize
	}
	if it, size = consumeValue(number, wireType, data[tagSize:]); size >= 0 {
		size += tagSize
	}
	return it, number, size
}

func consumeValue(number protowire.Number, wireType protowire.Type, data []byte) (it item, size int) {
	switch it.wireType = wireType; wireType {
	case protowire.VarintType:
		it.bits, size = protowire.ConsumeVarint(data)
	case protowire.Fixed64Type:
		it.bits, size = protowire.ConsumeFixed64(data)
	case protowire.Fixed32Type:
		var bits uint32
		bits, size = protowire.ConsumeFixed32(data)
		it.bits = uint64(bits)
	case protowire.BytesType:
		it.bytes, size = protowire.ConsumeBytes(data)
	case protowire.StartGroupType:
		it.bytes, size = protowire.ConsumeGroup(number, data)
	default:
		size = protowire.ConsumeFieldValue(number, wireType, data) // an error
	}
	return it, size
}

// fieldOf returns a field and the order of its items, or nil for an unknown field.
func (r *reader) fieldOf(d protoreflect.MessageDescriptor, n protowire.Number) (protoreflect.FieldDescriptor, int32) {
	if f := d.Fields().ByNumber(n); f != nil {
		return f, int32(f.Index())
	} else if !d.ExtensionRanges().Has(n) {
		return nil, 0
	} else if extension, err := r.types.FindExtensionByNumber(d.FullName(), n); err == nil {
		return extension.TypeDescriptor(), int32(d.Fields().Len()) + int32(n)
	}
	return nil, 0
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}

// fits accepts any list of numbers in its packed form too.
func fits(f protoreflect.FieldDescriptor, got protowire.Type) bool {
	want := wireTypeOf(f.Kind())
	return got == want || got == protowire.BytesType && f.IsList() && want != protowire.StartGroupType
}

// withoutReplaced removes the members of a oneof that come before another member.
func withoutReplaced(d protoreflect.MessageDescriptor, items []item) []item {
	type choice struct {
		field    protoreflect.FieldDescriptor
		replaced bool
	}
	choices := make([]choice, d.Oneofs().Len())
	for i := len(items) - 1; i >= 0; i-- {
		if oneof := items[i].field.ContainingOneof(); oneof != nil {
			c := &choices[oneof.Index()]
			if c.field == nil {
				c.field = items[i].field
			}
			if c.replaced = c.replaced || c.field != items[i].field; c.replaced {
				items[i].field = nil
			}
		}
	}
	return slices.DeleteFunc(items, func(it item) bool { return it.field == nil })
}

// cutField splits off the leading items with an order.
func cutField(items []item, order int32) (own, rest []item) {
	n := 0
	for n < len(items) && items[n].order == order {
		n++
	}
	return items[:n], items[n:]
}

// single returns the value of a field that is no list: the last one, or for a message all of them merged.
func (r *reader) single(items []item) (item, error) {
	if len(items) == 0 {
		return item{}, nil
	} else if len(items) == 1 || items[0].field.Message() == nil {
		return items[len(items)-1], nil
	}
	var merged item
	for _, it := range items {
		merged.bytes = append(merged.bytes, it.bytes...)
	}
	return merged, r.reread(len(merged.bytes))
}
