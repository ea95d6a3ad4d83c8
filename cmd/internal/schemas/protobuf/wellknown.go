package protobuf

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

// form is the way in which a message is written.
type form int

const (
	formObject form = iota
	// formText is a string that the library writes.
	formText
	formTime
	// formOnlyField is the value of the message's only field, and formOneof that of the one that is set.
	formOnlyField
	formOneof
	formDecimal
	formAny
)

var forms = map[protoreflect.FullName]form{
	"google.protobuf.Timestamp": formTime, "google.protobuf.Duration": formText, "google.protobuf.FieldMask": formText,
	"google.protobuf.Struct": formOnlyField, "google.protobuf.ListValue": formOnlyField,
	"google.protobuf.Value":     formOneof,
	"google.protobuf.BoolValue": formOnlyField, "google.protobuf.BytesValue": formOnlyField,
	"google.protobuf.StringValue": formOnlyField, "google.protobuf.FloatValue": formOnlyField,
	"google.protobuf.DoubleValue": formOnlyField, "google.protobuf.Int32Value": formOnlyField,
	"google.protobuf.Int64Value": formOnlyField, "google.protobuf.UInt32Value": formOnlyField,
	"google.protobuf.UInt64Value": formOnlyField, "google.protobuf.Any": formAny, decimalName: formDecimal,
}

// wellKnown writes a message that has a form of its own. A value that does not fit that form is left to be an object.
func (r *reader) wellKnown(d protoreflect.MessageDescriptor, data []byte, items []item,
	depth int) (done bool, err error) {
	last := func(number protoreflect.FieldNumber) (found item) {
		for _, it := range items {
			if it.field.Number() == number {
				found = it
			}
		}
		return found
	}
	switch f := forms[d.FullName()]; {
	case f == formText:
		return r.text(d, data), nil
	case f == formTime:
		return r.time(&timestamppb.Timestamp{Seconds: int64(last(1).bits), Nanos: int32(last(2).bits)}), nil
	case f == formOnlyField && d.Fields().Len() == 1:
		return true, r.field(d.Fields().Get(0), items, depth)
	case f == formOneof && len(items) > 0 && items[0].order == items[len(items)-1].order:
		return true, r.field(items[0].field, items, depth)
	case f == formDecimal:
		r.out, err = jsontext.AppendDecimal(r.out, last(1).bytes, int(int32(last(3).bits)))
		return true, err
	case f == formAny && len(last(1).bytes)+len(last(2).bytes) > 0:
		return true, r.packed(last(1).bytes, last(2).bytes, depth)
	case f == formAny:
		r.out = append(r.out, "{}"...)
		return true, nil
	}
	return false, nil
}

func (r *reader) text(d protoreflect.MessageDescriptor, data []byte) bool {
	m := dynamicpb.NewMessage(d)
	if proto.Unmarshal(data, m) != nil {
		return false
	}
	text, err := protojson.Marshal(m)
	r.out = append(r.out, text...)
	return err == nil
}

// time writes no, three, six or nine decimals.
func (r *reader) time(t *timestamppb.Timestamp) bool {
	if !t.IsValid() {
		return false
	}
	r.out = t.AsTime().AppendFormat(append(r.out, '"'), "2006-01-02T15:04:05.000000000")
	for range 3 {
		r.out = bytes.TrimSuffix(r.out, []byte("000"))
	}
	r.out = append(bytes.TrimSuffix(r.out, []byte(".")), `Z"`...)
	return true
}

// packed writes an Any: the message inside if the schema has its type, and otherwise the bytes.
func (r *reader) packed(url, data []byte, depth int) (err error) {
	if r.out, err = jsontext.AppendString(append(r.out, `{"@type":`...), url); err != nil {
		return err
	}
	inner, err := r.types.FindMessageByURL(string(url))
	if err != nil {
		return r.end(data)
	} else if f := forms[inner.Descriptor().FullName()]; f == formObject || f == formDecimal {
		return r.message(inner.Descriptor(), data, depth+1, true)
	}
	r.name("value")
	return cmp.Or(r.message(inner.Descriptor(), data, depth+1, false), r.end(nil))
}
