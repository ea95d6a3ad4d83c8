package records

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// maxText is the size of the largest record that is sure to pass a node's limit for decompression. In JSON, each of its
// bytes can take six.
const (
	maxText = 256 << 20
	maxJSON = 7 * maxText
)

// splitter cuts a file into lines, or at another delimiter.
type splitter struct {
	scanner *bufio.Scanner
	// delimiter is nil if the whole file is one part.
	delimiter []byte
	limit     int
	fit       fit
	// unwanted says that the next part is not written. It may be too large, and then only its end is returned.
	unwanted bool
	// searched bytes have no delimiter. unended says that the last part had none after it.
	searched int
	unended  bool
}

func newSplitter(from io.Reader, delimiter []byte, limit int, f fit) *splitter {
	s := &splitter{scanner: bufio.NewScanner(from), delimiter: delimiter, limit: limit, fit: f}
	s.scanner.Buffer(make([]byte, 64<<10), limit)
	s.scanner.Split(s.split)
	return s
}

func (s *splitter) split(data []byte, atEOF bool) (int, []byte, error) {
	at := -1
	if s.delimiter != nil {
		at = bytes.Index(data[s.searched:], s.delimiter)
	}
	switch {
	case at >= 0:
		at, s.searched = at+s.searched, 0
		return at + len(s.delimiter), data[:at], nil
	case !atEOF || len(data) == 0:
		s.searched = max(0, len(data)-len(s.delimiter))
		err := s.fit.check(data)
		if err == nil || !s.unwanted {
			return 0, nil, err
		}
		dropped := s.searched - 1 // a part that the file ends must not become empty
		s.searched = 0
		s.fit.reset()
		return dropped, nil, nil
	case s.scanner.Err() != nil: // the read failed, so the rest is not a complete record
		return 0, nil, s.scanner.Err()
	}
	s.searched, s.unended = 0, true
	return len(data), data, nil
}

// next returns a part that is valid until the next call, or io.EOF.
func (s *splitter) next() ([]byte, error) {
	if s.fit.reset(); s.scanner.Scan() {
		return s.scanner.Bytes(), nil
	}
	switch err := s.scanner.Err(); {
	case err == bufio.ErrTooLong:
		return nil, s.tooLong()
	case errors.Is(err, ErrInput):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	}
	return nil, io.EOF
}

func (s *splitter) tooLong() error {
	return fmt.Errorf("%w: it is longer than the limit of %d MiB for one record", ErrInput, s.limit>>20)
}

// opensObject reports whether a line begins a JSON object that is spread over several lines, as jq prints it.
func opensObject(line []byte) bool { return string(bytes.TrimSpace(line)) == "{" }

// restOfObject reads the lines after one that opensObject. It returns the whole object, and the number of these lines.
func (s *splitter) restOfObject() (object []byte, lines int64, _ error) {
	object, whole := []byte("{"), fit{batch: s.fit.batch, shrinks: s.fit.shrinks, escaped: true}
	for depth := 1; depth > 0; lines++ {
		line, err := s.next()
		if err == io.EOF {
			break // the parser reports it
		} else if err != nil {
			return nil, lines, err
		}
		if object = append(append(object, '\n'), line...); len(object) > s.limit {
			return nil, lines, s.tooLong()
		} else if err := whole.check(object); err != nil && !s.unwanted {
			return nil, lines, err
		} else if err != nil {
			object = object[:0]
			whole.reset()
		}
		if depth += braces(line); bytes.HasPrefix(line, []byte("{")) {
			return object, lines + 1, nil // an inner object would be indented, so this one is cut off
		}
	}
	var compact bytes.Buffer // so that a value which is an object is the same as after jq -c
	if json.Compact(&compact, object) == nil {
		object = compact.Bytes()
	}
	return object, lines, nil
}

// braces returns how many more objects a line of JSON opens than it closes.
func braces(line []byte) (depth int) {
	quoted := false
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == '{' && !quoted:
			depth++
		case c == '}' && !quoted:
			depth--
		}
	}
	return depth
}
