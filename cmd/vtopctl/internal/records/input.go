package records

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/vtop-log/vtop/internal/input"
)

// Format is the form of an input.
type Format string

// The formats of an input.
const (
	// Auto is JSON if the first line is one that AppendJSON wrote, and Text otherwise.
	Auto Format = "auto"
	// Text has one value on each line.
	Text Format = "text"
	// JSON has one object on each line; see ParseJSON. Blank lines are ignored.
	JSON Format = "json"
	// Raw is one value, byte for byte.
	Raw Format = "raw"
)

// maxLine is enough for the largest record in base64.
const maxLine = 2 * maxBatch

// Input says how to read records from a file.
type Input struct {
	Format Format
	// Delimiter ends each record of Text, and all other bytes are kept. Without it, a line ends with LF or CRLF, and a
	// byte order mark selects the encoding.
	Delimiter []byte
	// KeySeparator splits each record of Text into key and value, where it first occurs.
	KeySeparator []byte
	// Key is for the records that have none, and Headers are added to all records.
	Key     []byte
	Headers []Header
	// Tombstones makes empty values null. With Key, an empty input is then one tombstone.
	Tombstones bool
	// KeepRanges writes a record that was read from a topic to the range with the same number. Otherwise its key chooses
	// the range, because the topics may differ in their number of ranges.
	KeepRanges bool
}

// lines is the Source of an Input.
type lines struct {
	Input
	from    io.Reader
	scanner *bufio.Scanner
	line    int
}

// Open returns the records in a file. It reads nothing yet.
func (in Input) Open(from io.Reader) Source {
	if in.Format == Auto && len(in.Delimiter)+len(in.KeySeparator) > 0 {
		in.Format = Text
	}
	return &lines{Input: in, from: from}
}

// Where implements Source.
func (l *lines) Where() string {
	if l.Format == Raw || l.Delimiter != nil {
		return fmt.Sprintf("record %d", l.line)
	}
	return fmt.Sprintf("line %d", l.line)
}

// Next implements Source.
func (l *lines) Next() (*Record, error) {
	if l.scanner == nil {
		l.start()
	}
	for {
		if l.line++; !l.scanner.Scan() {
			return l.end()
		}
		line := l.scanner.Bytes()
		if l.Format == Auto {
			l.Format = detect(line)
		}
		if l.Format == JSON && len(bytes.TrimSpace(line)) == 0 || len(l.KeySeparator) > 0 && len(line) == 0 {
			continue
		}
		r, err := l.parse(line)
		if err != nil {
			return nil, err
		}
		return l.complete(r), nil
	}
}

func detect(line []byte) Format {
	if bytes.HasPrefix(line, []byte("{")) {
		r, err := parseJSON(line)
		if errors.Is(err, errUncommitted) || err == nil && r.Topic != "" && r.Offset >= 0 && r.Partition != AnyRange {
			return JSON
		}
	}
	return Text
}

func (l *lines) start() {
	delimiter, searched := l.Delimiter, 0
	asLines := l.Format != Raw && len(delimiter) == 0
	if asLines {
		l.from, delimiter = input.NewTextReader(l.from), []byte("\n")
	}
	l.scanner = bufio.NewScanner(l.from)
	l.scanner.Buffer(make([]byte, 64<<10), maxLine)
	l.scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		at := -1
		if l.Format != Raw {
			at = bytes.Index(data[searched:], delimiter)
		}
		token, advance := data, len(data)
		switch {
		case at >= 0:
			token, advance = data[:searched+at], searched+at+len(delimiter)
		case !atEOF || len(data) == 0:
			searched = max(0, len(data)-len(delimiter))
			return 0, nil, nil
		case l.scanner.Err() != nil: // the read failed, so the rest is not a complete record
			return 0, nil, l.scanner.Err()
		}
		if searched = 0; asLines {
			token = bytes.TrimSuffix(token, []byte("\r"))
		}
		return advance, token, nil
	})
}

// end handles the end of the input. An empty input is a record if it is raw, or asks for the tombstone of a key.
func (l *lines) end() (*Record, error) {
	switch err := l.scanner.Err(); {
	case err == bufio.ErrTooLong:
		return nil, fmt.Errorf("%w: it is longer than %d MiB, and no record can be that large", ErrInput, maxLine>>20)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	case l.line == 1 && (l.Format == Raw || l.Tombstones && l.Key != nil):
		return l.complete(&Record{Partition: AnyRange, Value: []byte{}}), nil
	}
	return nil, io.EOF
}

func (l *lines) parse(line []byte) (*Record, error) {
	if l.Format == JSON {
		r, err := ParseJSON(line)
		if err == nil && r.Offset >= 0 && r.Partition != AnyRange && !l.KeepRanges {
			if r.Partition = sameRangeAs(r.Partition); r.Key != nil || l.Key != nil {
				r.Partition = AnyRange
			}
		}
		return r, err
	}
	r := &Record{Partition: AnyRange, Value: append([]byte{}, line...)}
	if len(l.KeySeparator) > 0 {
		var found bool
		if r.Key, r.Value, found = bytes.Cut(r.Value, l.KeySeparator); !found {
			return nil, fmt.Errorf("%w: the key separator %q is missing", ErrInput, l.KeySeparator)
		}
	}
	return r, nil
}

func (l *lines) complete(r *Record) *Record {
	if r.Key == nil {
		r.Key = l.Key
	}
	if l.Tombstones && len(r.Value) == 0 {
		r.Value = nil
	}
	r.Headers = slices.Concat(r.Headers, l.Headers)
	return r
}
