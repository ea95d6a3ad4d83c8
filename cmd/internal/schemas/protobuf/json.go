package protobuf

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

// This file writes Protobuf's JSON mapping, with the changes that a filter needs: fields have their declared names,
// zeros are present, and 64-bit integers and Confluent's decimals are numbers. Unknown fields are shown, not dropped.

// unknownName has the bytes of the fields that the schema lacks.
const unknownName = "@unknown"

// reader decodes one key or value.
type reader struct {
	*Schema
	out []byte
	// items is a stack with the items of the open messages.
	items       []item
	rereadBytes int
	sawUnknown  bool
}

// message writes an object. With inAny, that object is open already.
func (r *reader) message(d protoreflect.MessageDescriptor, data []byte, depth int, inAny bool) error {
	if depth > jsontext.MaxDepth {
		return jsontext.ErrTooDeep
	}
	defer func(open int) { r.items = r.items[:open] }(len(r.items))
	items, unknown, err := r.split(d, data)
	if err != nil {
		return err
	} else if !inAny && unknown == nil {
		if done, err := r.wellKnown(d, data, items, depth); done || err != nil {
			return err
		}
	}
	if !inAny {
		r.out = append(r.out, '{')
	}
	r.sawUnknown = r.sawUnknown || unknown != nil
	return cmp.Or(r.fields(d, items, depth), r.end(unknown))
}

// fields leaves out those that are known not to be set.
func (r *reader) fields(d protoreflect.MessageDescriptor, items []item, depth int) error {
	var own []item
	for i, fields := 0, d.Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		if own, items = cutField(items, int32(i)); len(own) > 0 || !f.HasPresence() {
			r.name(string(f.Name()))
			if err := r.field(f, own, depth); err != nil {
				return err
			}
		}
	}
	for len(items) > 0 {
		own, items = cutField(items, items[0].order)
		r.name(declared(protoreflect.Name(own[0].field.TextName())))
		if err := r.field(own[0].field, own, depth); err != nil {
			return err
		}
	}
	return nil
}

// name begins a field of an object. Names of Protobuf need no escapes.
func (r *reader) name(name string) {
	r.comma()
	r.out = append(append(append(r.out, '"'), name...), `":`...)
}

func (r *reader) comma() {
	if last := r.out[len(r.out)-1]; last != '{' && last != '[' {
		r.out = append(r.out, ',')
	}
}

// end closes an object.
func (r *reader) end(unknown []byte) (err error) {
	if len(unknown) > 0 {
		r.name(unknownName)
		r.out, err = jsontext.AppendBytes(r.out, unknown)
	}
	r.out = append(r.out, '}')
	return err
}

func (r *reader) field(f protoreflect.FieldDescriptor, items []item, depth int) error {
	switch {
	case len(r.out) > jsontext.MaxBytes:
		return jsontext.ErrTooLarge
	case f.IsMap():
		return r.entries(f, items, depth)
	case f.IsList():
		return r.list(f, items, depth)
	}
	it, err := r.single(items)
	if err != nil {
		return err
	}
	return r.value(f, it, depth)
}

func (r *reader) list(f protoreflect.FieldDescriptor, items []item, depth int) (err error) {
	r.out = append(r.out, '[')
	wireType := wireTypeOf(f.Kind())
	for i := 0; i < len(items) && err == nil; i++ {
		if items[i].wireType == wireType {
			r.comma()
			err = r.value(f, items[i], depth)
			continue
		}
		for packed := items[i].bytes; len(packed) > 0 && err == nil; {
			it, size := consumeValue(f.Number(), wireType, packed)
			if size < 0 {
				return fmt.Errorf("%s ends inside a number", f.FullName())
			}
			r.comma()
			err, packed = r.value(f, it, depth), packed[size:]
		}
	}
	r.out = append(r.out, ']')
	return err
}

// entry is an entry of a map. Its key is a string of JSON.
type entry struct {
	key   []byte
	value item
}

// entries sorts a map by its keys. Of equal keys, the last one counts.
func (r *reader) entries(f protoreflect.FieldDescriptor, items []item, depth int) (err error) {
	entries := make([]entry, len(items))
	for i, it := range items {
		if entries[i], err = r.entry(f, it.bytes); err != nil {
			return err
		}
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
	r.out = append(r.out, '{')
	for i, e := range entries {
		if i+1 < len(entries) && bytes.Equal(e.key, entries[i+1].key) {
			continue
		}
		r.comma()
		r.out = append(append(r.out, e.key...), ':')
		if err := r.value(f.MapValue(), e.value, depth); err != nil {
			return err
		}
	}
	return r.end(nil)
}

func (r *reader) entry(f protoreflect.FieldDescriptor, data []byte) (e entry, _ error) {
	defer func(open int, out []byte) { r.items, r.out = r.items[:open], out }(len(r.items), r.out)
	items, _, err := r.split(f.Message(), data)
	if err != nil {
		return e, err
	}
	keys, values := cutField(items, 0)
	r.out = nil
	if err := cmp.Or(r.field(f.MapKey(), keys, 0), r.reread(len(r.out))); err != nil {
		return e, err
	} else if e.key = r.out; e.key[0] != '"' {
		e.key = strconv.AppendQuote(nil, string(e.key))
	}
	e.value, err = r.single(values)
	return e, err
}

func (r *reader) value(f protoreflect.FieldDescriptor, it item, depth int) (err error) {
	if len(r.out) > jsontext.MaxBytes {
		return jsontext.ErrTooLarge
	}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return r.message(f.Message(), it.bytes, depth+1, false)
	case protoreflect.StringKind:
		r.out, err = jsontext.AppendString(r.out, it.bytes)
	case protoreflect.BytesKind:
		r.out, err = jsontext.AppendBytes(r.out, it.bytes)
	case protoreflect.BoolKind:
		r.out = strconv.AppendBool(r.out, it.bits != 0)
	case protoreflect.FloatKind:
		r.out = jsontext.AppendFloat(r.out, float64(math.Float32frombits(uint32(it.bits))), 32)
	case protoreflect.DoubleKind:
		r.out = jsontext.AppendFloat(r.out, math.Float64frombits(it.bits), 64)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		r.out = strconv.AppendUint(r.out, it.bits, 10)
	case protoreflect.EnumKind:
		r.enum(f.Enum(), protoreflect.EnumNumber(it.bits))
	default:
		r.out = strconv.AppendInt(r.out, signed(f.Kind(), it.bits), 10)
	}
	return err
}

func signed(kind protoreflect.Kind, bits uint64) int64 {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return int64(int32(bits))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return int64(uint32(bits))
	case protoreflect.Sint32Kind:
		return protowire.DecodeZigZag(bits & math.MaxUint32)
	case protoreflect.Sint64Kind:
		return protowire.DecodeZigZag(bits)
	}
	return int64(bits)
}

func (r *reader) enum(d protoreflect.EnumDescriptor, n protoreflect.EnumNumber) {
	if name := valueName(d.Values().ByNumber(n)); name == "" {
		r.out = strconv.AppendInt(r.out, int64(n), 10)
	} else if d.FullName() == "google.protobuf.NullValue" {
		r.out = append(r.out, "null"...)
	} else {
		r.out = append(append(append(r.out, '"'), name...), '"')
	}
}
