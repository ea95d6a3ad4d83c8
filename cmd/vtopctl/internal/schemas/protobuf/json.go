package protobuf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/schemas/jsontext"
)

// This file writes Protobuf's JSON mapping, with the changes that a filter needs: fields have their declared names, zeros
// are present, and 64-bit integers and Confluent's decimals are numbers. Unknown fields are shown, not dropped.

// unknownName has the bytes of the fields that the schema lacks.
const unknownName = "@unknown"

// form is the way in which a message is written.
type form int

const (
	formObject form = iota
	// formStandard is a well-known type that the library writes.
	formStandard
	formWrapper
	formDecimal
	formAny
)

var forms = map[protoreflect.FullName]form{
	"google.protobuf.Timestamp": formStandard, "google.protobuf.Duration": formStandard,
	"google.protobuf.Struct": formStandard, "google.protobuf.Value": formStandard,
	"google.protobuf.ListValue": formStandard, "google.protobuf.FieldMask": formStandard,
	"google.protobuf.BoolValue": formWrapper, "google.protobuf.BytesValue": formWrapper,
	"google.protobuf.StringValue": formWrapper, "google.protobuf.FloatValue": formWrapper,
	"google.protobuf.DoubleValue": formWrapper, "google.protobuf.Int32Value": formWrapper,
	"google.protobuf.Int64Value": formWrapper, "google.protobuf.UInt32Value": formWrapper,
	"google.protobuf.UInt64Value": formWrapper, "google.protobuf.Any": formAny, decimalName: formDecimal,
}

func (r *reader) message(m protoreflect.Message, depth int) (err error) {
	d := m.Descriptor()
	if depth > jsontext.MaxDepth {
		return jsontext.ErrTooDeep
	}
	switch f := forms[d.FullName()]; {
	case len(m.GetUnknown()) > 0:
	case f == formStandard && r.standard(m):
		return nil
	case f == formWrapper && hasFields(d):
		return r.value(d.Fields().Get(0), m.Get(d.Fields().Get(0)), depth)
	case f == formDecimal && hasFields(d):
		r.out, err = jsontext.AppendDecimal(r.out, m.Get(d.Fields().Get(0)).Bytes(), int(m.Get(d.Fields().Get(2)).Int()))
		return err
	case f == formAny && hasFields(d):
		return r.any(m, depth)
	}
	r.out = append(r.out, '{')
	return r.fields(m, depth)
}

// hasFields guards against a schema that uses a well-known name for another message.
func hasFields(d protoreflect.MessageDescriptor) bool {
	is := func(i int, kind protoreflect.Kind) bool {
		return !d.Fields().Get(i).IsList() && d.Fields().Get(i).Kind() == kind
	}
	switch n := d.Fields().Len(); forms[d.FullName()] {
	case formWrapper:
		return n == 1 && d.Fields().Get(0).Message() == nil && !d.Fields().Get(0).IsList()
	case formDecimal:
		return n == 3 && is(0, protoreflect.BytesKind) && is(2, protoreflect.Int32Kind)
	default:
		return n == 2 && is(0, protoreflect.StringKind) && is(1, protoreflect.BytesKind)
	}
}

// standard returns false for a value that has no such form, such as a time after the year 9999.
func (r *reader) standard(m protoreflect.Message) bool {
	text, err := protojson.Marshal(m.Interface())
	out := bytes.NewBuffer(r.out)
	if err != nil || json.Compact(out, text) != nil { // the library adds blanks at random
		return false
	}
	r.out = out.Bytes()
	return true
}

// any shows the message inside if the schema has its type, and otherwise the bytes.
func (r *reader) any(m protoreflect.Message, depth int) (err error) {
	url, data := m.Get(m.Descriptor().Fields().Get(0)).String(), m.Get(m.Descriptor().Fields().Get(1)).Bytes()
	if r.out = append(r.out, '{'); url == "" && len(data) == 0 {
		return r.end(nil)
	} else if r.out, err = jsontext.AppendString(append(r.out, `"@type":`...), []byte(url)); err != nil {
		return err
	}
	inner, err := r.types.FindMessageByURL(url)
	if err != nil {
		return r.end(data)
	}
	if m, err = r.parse(inner.Descriptor(), data, depth+1); err != nil {
		return err
	} else if f := forms[inner.Descriptor().FullName()]; f == formObject || f == formDecimal {
		return r.fields(m, depth+1)
	}
	r.name("value")
	return cmp.Or(r.message(m, depth+1), r.end(nil))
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

// fields writes the rest of an object. It leaves out the fields that are known not to be set.
func (r *reader) fields(m protoreflect.Message, depth int) error {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); !f.HasPresence() || m.Has(f) {
			if err := r.field(string(f.Name()), f, m.Get(f), depth); err != nil {
				return err
			}
		}
	}
	for _, f := range extensionsOf(m) {
		if err := r.field(f.TextName(), f, m.Get(f), depth); err != nil {
			return err
		}
	}
	r.sawUnknown = r.sawUnknown || len(m.GetUnknown()) > 0
	return r.end(m.GetUnknown())
}

func extensionsOf(m protoreflect.Message) []protoreflect.FieldDescriptor {
	if m.Descriptor().ExtensionRanges().Len() == 0 {
		return nil
	}
	var found []protoreflect.FieldDescriptor
	for f := range m.Range {
		if f.IsExtension() {
			found = append(found, f)
		}
	}
	slices.SortFunc(found, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	return found
}

func (r *reader) field(name string, f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) error {
	if r.name(name); len(r.out) > jsontext.MaxBytes {
		return jsontext.ErrTooLarge
	} else if f.IsMap() {
		return r.entries(f, v.Map(), depth)
	} else if !f.IsList() {
		return r.value(f, v, depth)
	}
	r.out = append(r.out, '[')
	for i, list := 0, v.List(); i < list.Len(); i++ {
		r.comma()
		if err := r.value(f, list.Get(i), depth); err != nil {
			return err
		}
	}
	r.out = append(r.out, ']')
	return nil
}

func (r *reader) entries(f protoreflect.FieldDescriptor, entries protoreflect.Map, depth int) (err error) {
	keys := make([]protoreflect.MapKey, 0, entries.Len())
	for key := range entries.Range {
		keys = append(keys, key)
	}
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
	r.out = append(r.out, '{')
	for _, key := range keys {
		r.comma()
		if r.out, err = jsontext.AppendString(r.out, []byte(key.String())); err != nil {
			return err
		}
		r.out = append(r.out, ':')
		if err := r.value(f.MapValue(), entries.Get(key), depth); err != nil {
			return err
		}
	}
	return r.end(nil)
}

func (r *reader) value(f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) (err error) {
	if len(r.out) > jsontext.MaxBytes {
		return jsontext.ErrTooLarge
	}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return r.message(v.Message(), depth+1)
	case protoreflect.StringKind:
		r.out, err = jsontext.AppendString(r.out, []byte(v.String()))
	case protoreflect.BytesKind:
		r.out, err = jsontext.AppendBytes(r.out, v.Bytes())
	case protoreflect.BoolKind:
		r.out = strconv.AppendBool(r.out, v.Bool())
	case protoreflect.FloatKind:
		r.out = jsontext.AppendFloat(r.out, v.Float(), 32)
	case protoreflect.DoubleKind:
		r.out = jsontext.AppendFloat(r.out, v.Float(), 64)
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		r.out = strconv.AppendUint(r.out, v.Uint(), 10)
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			r.out = append(append(append(r.out, '"'), known.Name()...), '"')
		} else {
			r.out = strconv.AppendInt(r.out, int64(v.Enum()), 10)
		}
	default:
		r.out = strconv.AppendInt(r.out, v.Int(), 10)
	}
	return err
}
