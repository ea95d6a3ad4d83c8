package protobuf

import (
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/schemas/jsontext"
)

// maxIndexes is the depth to which a file can nest its messages.
const maxIndexes = 32

// AppendJSON decodes data, which begins with the indexes of its message.
func (s *Schema) AppendJSON(dst, data []byte) ([]byte, error) {
	message, payload, err := s.cutIndexes(data)
	if err == nil {
		return s.newReader(dst).decode(message, payload)
	} else if message = s.onlyFit(data); message != nil {
		return s.newReader(dst).decode(message, data)
	}
	return nil, err
}

// AppendJSONAt is AppendJSON for indexes that are apart from the data.
func (s *Schema) AppendJSONAt(dst, indexes, data []byte) ([]byte, error) {
	message, _, err := s.cutIndexes(indexes)
	if err != nil {
		return nil, err
	}
	return s.newReader(dst).decode(message, data)
}

func (s *Schema) cutIndexes(data []byte) (protoreflect.MessageDescriptor, []byte, error) {
	indexes, rest, err := new(sr.ConfluentHeader).DecodeIndex(data, maxIndexes)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil, errors.New("the data ends before the index of its message")
	} else if err != nil {
		return nil, nil, errors.New("the index of its message is invalid")
	}
	message, err := s.messageAt(indexes)
	return message, rest, err
}

// onlyFit is for the registry client of kafkajs, which writes no indexes. It returns the message of the file that has
// all fields of the data, or nil unless exactly one has.
func (s *Schema) onlyFit(data []byte) (found protoreflect.MessageDescriptor) {
	const mostTries = 100
	messages := s.file.Messages()
	if len(data) == 0 || messages.Len() > mostTries {
		return nil
	}
	for i := range messages.Len() {
		r := s.newReader(nil)
		if _, err := r.decode(messages.Get(i), data); err != nil || r.sawUnknown {
			continue
		} else if found != nil {
			return nil
		}
		found = messages.Get(i)
	}
	return found
}

// maxValues limits the memory of a parsed message, where two bytes can become an object of 200.
const maxValues = 250_000

var errTooManyValues = fmt.Errorf("it has more than %d values", maxValues)

// reader decodes one key or value.
type reader struct {
	*Schema
	out []byte
	// values and bytes count what was parsed. A message in an Any is parsed again.
	values, bytes int
	sawUnknown    bool
}

func (s *Schema) newReader(dst []byte) *reader { return &reader{Schema: s, out: dst} }

func (r *reader) decode(d protoreflect.MessageDescriptor, data []byte) ([]byte, error) {
	m, err := r.parse(d, data, 0)
	if err == nil {
		err = r.message(m, 0)
	}
	return r.out, err
}

func (r *reader) parse(d protoreflect.MessageDescriptor, data []byte, depth int) (protoreflect.Message, error) {
	if r.bytes += len(data); r.bytes > 2*jsontext.MaxBytes {
		return nil, jsontext.ErrTooLarge
	} else if err := r.count(d, data, depth); err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(d)
	return m, proto.UnmarshalOptions{Resolver: r.types, Merge: true}.Unmarshal(data, m)
}

// count checks the lengths in a message, and counts its values without building them.
func (r *reader) count(d protoreflect.MessageDescriptor, data []byte, depth int) error {
	if depth > jsontext.MaxDepth {
		return jsontext.ErrTooDeep
	}
	for len(data) > 0 {
		number, wireType, tagSize := protowire.ConsumeTag(data)
		if tagSize < 0 {
			return fmt.Errorf("%s has an invalid or incomplete tag", d.FullName())
		}
		data = data[tagSize:]
		size := protowire.ConsumeFieldValue(number, wireType, data)
		if errors.Is(protowire.ParseError(size), io.ErrUnexpectedEOF) {
			return fmt.Errorf("field %d of %s is longer than the data", number, d.FullName())
		} else if size < 0 {
			return fmt.Errorf("field %d of %s is malformed", number, d.FullName())
		}
		if err := r.countField(d, number, wireType, data[:size], depth); err != nil {
			return err
		} else if r.values++; r.values > maxValues {
			return errTooManyValues
		}
		data = data[size:]
	}
	return nil
}

func (r *reader) countField(d protoreflect.MessageDescriptor, number protowire.Number, wireType protowire.Type,
	value []byte, depth int) error {
	switch wireType {
	case protowire.BytesType:
		value, _ = protowire.ConsumeBytes(value)
	case protowire.StartGroupType:
		value, _ = protowire.ConsumeGroup(number, value)
	default:
		return nil
	}
	field := d.Fields().ByNumber(number)
	if field == nil {
		extension, err := r.types.FindExtensionByNumber(d.FullName(), number)
		if err != nil {
			return nil // an unknown field stays bytes
		}
		field = extension.TypeDescriptor()
	}
	if field.Message() != nil {
		return r.count(field.Message(), value, depth+1)
	} else if field.IsList() {
		r.values += packedValues(field.Kind(), value)
	}
	return nil
}

func packedValues(kind protoreflect.Kind, data []byte) (n int) {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind:
		return 0
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return len(data) / 4
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return len(data) / 8
	}
	for _, b := range data {
		if b < 0x80 {
			n++
		}
	}
	return n
}
