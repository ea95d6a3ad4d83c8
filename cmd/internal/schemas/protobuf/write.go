package protobuf

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Message is one message of a schema, for writing.
type Message struct {
	*Schema
	descriptor protoreflect.MessageDescriptor
	// Indexes lead to it from the file.
	Indexes []int
}

// Message finds a message by its full name, or by an end of that name. Without one, the file must have only one at its
// top level.
func (s *Schema) Message(name string) (*Message, error) {
	suffix := "." + strings.TrimPrefix(name, ".")
	var names []string
	var found []*Message
	var search func(protoreflect.MessageDescriptors, []int)
	search = func(within protoreflect.MessageDescriptors, parents []int) {
		for i := range within.Len() {
			if d, indexes := within.Get(i), append(slices.Clip(parents), i); !d.IsMapEntry() {
				names = append(names, declared(d.FullName()))
				if name == "" && parents == nil || strings.HasSuffix("."+declared(d.FullName()), suffix) {
					found = append(found, &Message{s, d, indexes})
				}
				search(d.Messages(), indexes)
			}
		}
	}
	search(s.file.Messages(), nil)
	if i := slices.IndexFunc(found, func(m *Message) bool { return m.Name() == name }); i >= 0 {
		found = found[i : i+1]
	}
	if len(found) == 1 && s.messageAt(found[0].Indexes, false) != found[0].descriptor {
		return nil, fmt.Errorf("%s is declared after a map, so clients disagree on its index, and some would read "+
			"another message: write it with the application's serializer", found[0].Name())
	} else if len(found) == 1 {
		return found[0], nil
	} else if len(names) == 0 {
		return nil, errors.New("the schema has no message")
	}
	return nil, fmt.Errorf("want one of the messages %s", phrase.UpTo(20, names))
}

// Name returns the full name.
func (m *Message) Name() string { return declared(m.descriptor.FullName()) }

// position is in the library's errors. It counts in a text that the user has not seen.
var position = regexp.MustCompile(`^proto:[\s\x{a0}]*(syntax error )?(\(line \d+:\d+\): )?`)

// AppendBinary encodes a document, without the indexes. Equal documents have equal bytes, as keys need.
func (m *Message) AppendBinary(dst, text []byte) ([]byte, error) {
	document, err := jsontext.Parse(text)
	if err != nil {
		return nil, err
	}
	if text, err = json.Marshal(m.standardMessage(m.descriptor, document)); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(m.descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: m.types}).Unmarshal(text, message); err != nil {
		return nil, withDeclaredNames(fmt.Errorf("%s: %.200s", m.Name(), position.ReplaceAllString(err.Error(), "")))
	}
	out, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(dst, message)
	if err == nil {
		sortFields(m.descriptor, out[len(dst):])
	}
	return out, err
}

// sortFields puts the fields of a valid message in the order of their numbers, as other languages write them. Go's
// library puts a oneof last, which would make an equal key another one.
func sortFields(d protoreflect.MessageDescriptor, data []byte) {
	type field struct {
		number protowire.Number
		data   []byte
	}
	var fields []field
	for rest := slices.Clone(data); len(rest) > 0; {
		number, wireType, size := protowire.ConsumeField(rest)
		if f := d.Fields().ByNumber(number); f != nil && f.Message() != nil && wireType == protowire.BytesType {
			inner, _ := protowire.ConsumeBytes(rest[protowire.SizeTag(number):])
			sortFields(f.Message(), inner)
		}
		fields, rest = append(fields, field{number, rest[:size]}), rest[size:]
	}
	slices.SortStableFunc(fields, func(a, b field) int { return int(a.number - b.number) })
	for _, f := range fields {
		data = data[copy(data, f.data):]
	}
}

// decimal is Confluent's message in the standard mapping.
type decimal struct {
	Value     []byte `json:"value"`
	Precision int    `json:"precision"`
	Scale     int    `json:"scale"`
}

// standardMessage turns our JSON into the library's. The library refuses what does not fit.
func (s *Schema) standardMessage(d protoreflect.MessageDescriptor, document any) any {
	switch v := document.(type) {
	case json.Number, string:
		if n, ok := jsontext.ParseDecimal(fmt.Sprint(v)); ok && d.FullName() == decimalName {
			return decimal{n.Bytes(0), n.Digits(), n.Scale}
		}
	case map[string]any:
		s.standardObject(d, v)
	}
	return document
}

// standardObject leaves a Struct and its like as they are: their names are not those of fields.
func (s *Schema) standardObject(d protoreflect.MessageDescriptor, object map[string]any) {
	if url, ok := object["@type"].(string); ok && forms[d.FullName()] == formAny {
		if inner, err := s.types.FindMessageByURL(url); err == nil && forms[inner.Descriptor().FullName()] == formAny {
			s.standardMessage(d, object["value"])
		} else if err == nil {
			d = inner.Descriptor()
		}
	}
	for name := range object {
		if f := s.fieldNamed(d, name); f != nil && forms[d.FullName()] == formObject {
			object[name] = s.standardField(f, object[name])
		}
	}
}

// standardField replaces the name of an enum value by its number, because the library knows it by another name.
func (s *Schema) standardField(f protoreflect.FieldDescriptor, document any) any {
	if items, ok := document.([]any); ok {
		for i := range items {
			items[i] = s.standardField(f, items[i])
		}
	} else if f.Message() != nil {
		return s.standardMessage(f.Message(), document)
	} else if name, _ := document.(string); name != "" && f.Enum() != nil {
		for i, values := 0, f.Enum().Values(); i < values.Len(); i++ {
			if valueName(values.Get(i)) == name {
				return values.Get(i).Number()
			}
		}
	}
	return document
}

// fieldNamed returns the field for a name in an object. In a map, all names stand for its value.
func (s *Schema) fieldNamed(d protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if d.IsMapEntry() {
		return d.Fields().ByNumber(2)
	} else if f := cmp.Or(d.Fields().ByJSONName(name), d.Fields().ByTextName(name)); f != nil {
		return f
	} else if extension, err := s.types.FindExtensionByName(protoreflect.FullName(strings.Trim(name, "[]"))); err == nil &&
		name[0] == '[' {
		return extension.TypeDescriptor()
	}
	return d.Fields().ByName(protoreflect.Name(name))
}
