package records

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
)

// parse turns the text of one record into that record, and applies the options of the Input.
func (s *Source) parse(text []byte) (r *Record, err error) {
	if s.decodedKey, s.decodedValue = nil, nil; s.format == JSON {
		r, err = s.parseObject(text)
	} else {
		r, err = s.parseText(text)
	}
	if err != nil {
		return nil, err
	}
	if err := s.encode(s.EncodeKey, encodedKey, r, &r.Key, s.decodedKey); err != nil {
		return nil, err
	} else if r.Key == nil {
		r.Key = s.Key
	}
	if s.Tombstones && len(r.Value) == 0 {
		r.Value = nil
	}
	r.Headers = append(r.Headers, s.Headers...)
	if err := s.encode(s.EncodeValue, encodedValue, r, &r.Value, s.decodedValue); err != nil {
		return nil, err
	}
	if s.Warnings != nil {
		for _, text := range s.Warnings(r) {
			s.warn(text)
		}
	}
	return r, nil
}

var errCarriageReturns = fmt.Errorf(`%w: its lines end with CR alone: pass it through tr '\r' '\n', or add --format `+
	`raw to store it as one record`, ErrInput)

// endsLinesWithCR reports whether a text is a whole file without LF, but with a CR inside.
func (s *Source) endsLinesWithCR(text []byte) bool {
	return s.inFile == 1 && s.parts.unended && bytes.IndexByte(text, '\r') >= 0 && bytes.IndexByte(text, '\n') < 0
}

func (s *Source) parseObject(text []byte) (*Record, error) {
	r, err := parseJSONWith(text, s.takeDecoded)
	switch {
	case err != nil && s.endsLinesWithCR(text):
		return nil, errCarriageReturns
	case err != nil && s.Format == Auto && !errors.Is(err, errUncommitted):
		return nil, fmt.Errorf("%w; the input looks like exported records, so correct the line; only if the lines "+
			"themselves are the values, add --format text", err)
	case err != nil:
		return nil, err
	}
	if !r.Timestamp.IsZero() && checkTimestamp(r.Timestamp.UnixMilli()) != nil {
		s.warn("the timestamp does not look like milliseconds since 1970, but is kept, because the record was exported")
	}
	if s.Key != nil && r.Key != nil {
		s.warn("the record keeps its own key; --key is only for records without one")
	}
	if err := s.checkOrder(r); err != nil {
		return nil, err
	} else if s.leavesItsRange(r) {
		if r.Partition = sameRangeAs(r.Partition); r.Key != nil || s.Key != nil {
			r.Partition = AnyRange
		}
	}
	return r, nil
}

func (s *Source) leavesItsRange(r *Record) bool {
	return r.Offset >= 0 && r.Partition != AnyRange && !s.KeepRanges
}

// errReplaced says that a record is left out, because compaction would have to keep the one before it.
var errReplaced = errors.New("a newer record of the key is written")

// checkOrder refuses a record that would follow a newer one of its key. In a topic that is not compacted, no record
// replaces another, so two of the same time may have any order.
func (s *Source) checkOrder(r *Record) error {
	// Without its range, a line may still be from an export. That matters only if its time can mislead compaction.
	timed := r.Partition == AnyRange && s.topic.compacted && r.Timestamp.UnixMilli() > 0
	if r.Key == nil || !timed && !s.leavesItsRange(r) {
		return nil
	} else if s.keys == nil {
		s.keys = newKeyOrder(orderedKeys)
	}
	err := s.keys.add(r)
	switch late, _ := errors.AsType[*lateKey](err); {
	case late == nil, timed:
	case late.tied && s.topic.keepsAll:
		return nil
	case !late.tied && s.topic.compacted && slices.Equal(s.Lines, AllLines()): // else the newer one may not be stored
		return errReplaced
	}
	return err
}

// noteSkipped looks at a line that Lines leaves out, because an earlier command has probably written it.
func (s *Source) noteSkipped(text []byte) {
	if s.format != JSON || s.KeepRanges {
		return
	} else if r, err := parseJSONWith(text, s.takeDecoded); err == nil {
		_ = s.checkOrder(r) // this record is not written
	}
}

// guessedLines is how many keys of a file are checked for being the text of a binary key.
const guessedLines = 100

func (s *Source) parseText(text []byte) (*Record, error) {
	switch auto := s.Format == Auto; {
	case s.Format == Raw && holdsExport(text):
		s.warn("the value is output of topic consume -o json, and is stored as it is; pipe it in to get its records")
	case !s.hasLines():
	case auto && s.EncodeValue != nil && checkIsDocument(text) != nil:
		return nil, checkIsDocument(text)
	case auto && s.endsLinesWithCR(text):
		return nil, errCarriageReturns
	case auto && holdsExport(text):
		return nil, fmt.Errorf("%w: it has a record from topic consume -o json after other text%s", ErrInput, asText)
	case auto && bytes.IndexByte(text, 0) >= 0:
		return nil, fmt.Errorf(`%w: it has a zero byte: for one binary record, add --format raw, and for records that end `+
			`with that byte, --delimiter '\0'%s`, ErrInput, asText)
	case bytes.IndexByte(text, '\r') >= 0:
		s.warn(`a CR stays in the record; if it ends a line, use --delimiter '\r'`)
	}
	r := &Record{Partition: AnyRange, Offset: -1, Value: append([]byte{}, text...)}
	if len(s.KeySeparator) > 0 {
		var found bool
		if r.Key, r.Value, found = bytes.Cut(r.Value, s.KeySeparator); !found {
			return nil, fmt.Errorf("%w: the key separator %q is missing", ErrInput, s.KeySeparator)
		}
		if s.inFile <= guessedLines && byteform.Guess(string(r.Key)).Likely {
			s.warn(`the key is written as the text that it is; a binary key needs --format json and "key_base64"`)
		}
	}
	return r, nil
}
