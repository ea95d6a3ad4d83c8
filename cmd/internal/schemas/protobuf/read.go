package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// maxIndexes is the depth to which a file can nest its messages.
const maxIndexes = 32

// Result is a decoded message.
type Result struct {
	JSON []byte
	// Message is its full name, unless it is the only one at the top of its file. Partial says that it has unknown
	// fields.
	Message string
	Partial bool
}

// Decode decodes data, which begins with the indexes of its message. The result may use the memory of dst.
func (s *Schema) Decode(dst, data []byte) (Result, error) {
	indexes, payload, err := cutIndexes(data)
	if err == nil && (s.messageAt(indexes, true) != nil || s.messageAt(indexes, false) != nil) {
		return s.decodeAt(dst, indexes, payload)
	}
	// The registry client of kafkajs writes no indexes.
	const mostTries = 100
	var all []protoreflect.MessageDescriptor
	for i := 0; i < s.file.Messages().Len() && len(data) > 0 && s.file.Messages().Len() <= mostTries; i++ {
		all = append(all, s.file.Messages().Get(i))
	}
	if out, ok := s.onlyFit(all, data); ok {
		return out, nil
	}
	if err = cmp.Or(err, noMessageAt(indexes)); len(all) > 1 {
		err = fmt.Errorf("%w, and its fields don't single out a message", err)
	}
	return Result{}, err
}

// DecodeAt is Decode for indexes that are apart from the data.
func (s *Schema) DecodeAt(dst, encodedIndexes, data []byte) (Result, error) {
	indexes, _, err := cutIndexes(encodedIndexes)
	if err != nil {
		return Result{}, err
	}
	return s.decodeAt(dst, indexes, data)
}

func (s *Schema) decodeAt(dst []byte, indexes []int, data []byte) (Result, error) {
	a, b := s.messageAt(indexes, true), s.messageAt(indexes, false)
	if a == nil && b == nil {
		return Result{}, noMessageAt(indexes)
	} else if a == b || a == nil || b == nil {
		return s.decode(dst, cmp.Or(a, b), data)
	} else if out, ok := s.onlyFit([]protoreflect.MessageDescriptor{a, b}, data); ok {
		return out, nil
	}
	return Result{}, fmt.Errorf("it is a %s or a %s: clients count the messages after a map differently",
		declared(a.FullName()), declared(b.FullName()))
}

func noMessageAt(indexes []int) error {
	return fmt.Errorf("the schema has no message with the indexes %v", indexes)
}

func cutIndexes(data []byte) ([]int, []byte, error) {
	indexes, rest, err := new(sr.ConfluentHeader).DecodeIndex(data, maxIndexes)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil, errors.New("the data ends before the index of its message")
	} else if err != nil {
		return nil, nil, errors.New("the index of its message is invalid")
	}
	return indexes, rest, nil
}

// onlyFit decodes data if exactly one of the messages has all its fields.
func (s *Schema) onlyFit(messages []protoreflect.MessageDescriptor, data []byte) (found Result, ok bool) {
	for _, d := range messages {
		if out, err := s.decode(nil, d, data); err == nil && !out.Partial && ok {
			return Result{}, false
		} else if err == nil && !out.Partial {
			found, ok = out, true
		}
	}
	return found, ok
}

func (s *Schema) decode(dst []byte, d protoreflect.MessageDescriptor, data []byte) (Result, error) {
	const usualItems = 32
	r := reader{Schema: s, out: dst, items: make([]item, 0, usualItems)}
	err := r.message(d, data, 0, false)
	out := Result{JSON: r.out, Partial: r.sawUnknown}
	if s.file.Messages().Len() > 1 || d != s.file.Messages().Get(0) {
		out.Message = declared(d.FullName())
	}
	return out, withDeclaredNames(err)
}
