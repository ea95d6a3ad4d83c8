package records

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/internal/input"
)

// Format is the form of an input.
type Format string

// The formats of an input.
const (
	// Auto is JSON for an export, and Text for what does not resemble one: see detect.go.
	Auto Format = "auto"
	// Text has one value on each line.
	Text Format = "text"
	// JSON has one object on each line, or indented objects; see ParseJSON. Blank lines are ignored.
	JSON Format = "json"
	// Raw is one value, byte for byte.
	Raw Format = "raw"
)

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
	// ExpectsEmpty warns of a value, because the caller may have meant that one tombstone.
	ExpectsEmpty bool
	// KeepRanges writes a record that was read from a topic to the range with the same number. Otherwise its key chooses
	// the range, because the topics may differ in their number of ranges.
	KeepRanges bool
	// Lines selects the records that begin in these lines, or all if it is nil. Lines count through all files.
	Lines Lines
	// Note, unless it is nil, receives warnings.
	Note func(string)
}

// File is a part of an input.
type File struct {
	Name string
	io.Reader
}

// Source provides the records of an Input.
type Source struct {
	Input
	files []File
	// parts and format belong to the current file. parts is nil between two files.
	parts  *splitter
	format Format
	// line is where the last record begins. span has its lines, with the blank ones before it.
	line int64
	span LineSpan
	// read counts the lines so far, and inFile those of the current file. ahead is the rest of Lines.
	read, inFile int64
	ahead        Lines
	warned       map[string]bool
	keys         splitKeys

	mu sync.Mutex
	// before has for each file that was begun the number of lines before it.
	before []int64
}

// Open returns the records in one file. It reads nothing yet.
func (in Input) Open(from io.Reader) *Source { return in.OpenAll([]File{{Reader: from}}) }

// OpenAll is Open for several files, one after another.
func (in Input) OpenAll(files []File) *Source {
	if in.Lines == nil {
		in.Lines = AllLines()
	}
	in.Note = Observer{Note: in.Note}.note
	return &Source{Input: in, files: files, ahead: in.Lines, warned: map[string]bool{}}
}

// Unit returns the word for what Lines counts.
func (in *Input) Unit() string {
	if in.hasLines() {
		return "line"
	}
	return "record"
}

func (in *Input) hasLines() bool { return in.Format != Raw && len(in.Delimiter) == 0 }

// Where names the place of the last record for a message, such as "line 7".
func (s *Source) Where() string { return s.place(s.line) }

// place may be called while another goroutine reads records.
func (s *Source) place(line int64) string {
	if len(s.files) == 1 {
		return fmt.Sprintf("%s %d", s.Unit(), line)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	begun, _ := slices.BinarySearch(s.before, line)
	return fmt.Sprintf("%s %d (%[1]s %[3]d of %s)", s.Unit(), line, line-s.before[begun-1], s.files[begun-1].Name)
}

// warn reports each text once.
func (s *Source) warn(text string) {
	if !s.warned[text] {
		s.warned[text] = true
		s.Note(s.Where() + ": " + text)
	}
}

// Next returns io.EOF after the last record. Record.Partition is a range, AnyRange or sameRangeAs a range, and the zero
// value as the timestamp means now.
func (s *Source) Next() (*Record, error) {
	for {
		if s.line = s.read + 1; len(s.ahead) > 0 && s.ahead[0].Last < s.line {
			s.ahead = s.ahead[1:]
			continue
		}
		if len(s.ahead) == 0 || s.parts == nil && len(s.before) == len(s.files) {
			if s.Lines[0].First > s.line {
				s.Note(fmt.Sprintf("--lines selects nothing: the input ends after %s %d", s.Unit(), s.read))
			}
			return nil, io.EOF
		}
		text, err := s.nextText()
		switch {
		case err == io.EOF:
			s.parts = nil
		case err != nil:
			return nil, err
		case s.line < s.ahead[0].First:
			s.span.Last = s.read
		case s.format == JSON && len(bytes.TrimSpace(text)) == 0, len(s.KeySeparator) > 0 && len(text) == 0:
		default:
			s.span = LineSpan{s.span.Last + 1, s.read}
			return s.parse(text)
		}
	}
}

// begin starts the next file.
func (s *Source) begin() (err error) {
	from, delimiter, limit := s.files[len(s.before)].Reader, s.Delimiter, maxText
	s.mu.Lock()
	s.before = append(s.before, s.read)
	s.mu.Unlock()
	if s.hasLines() {
		from, delimiter = input.NewTextReader(from), []byte("\n")
	}
	if s.format = s.Format; s.Format == Auto {
		s.format, from, err = s.detect(from)
	}
	if s.format == JSON {
		limit = maxJSON
	}
	s.parts, s.inFile = newSplitter(from, delimiter, limit), 0
	return err
}

// nextText returns the text of the next record, or io.EOF at the end of a file. An empty file is a record if it is raw,
// or asks for the tombstone of a key.
func (s *Source) nextText() ([]byte, error) {
	if s.parts == nil {
		if err := s.begin(); err != nil {
			return nil, err
		}
	}
	text, err := s.parts.next()
	if err == io.EOF && s.inFile == 0 && (s.Format == Raw || s.Tombstones && s.Key != nil) {
		s.format = Raw
	} else if err != nil {
		return nil, err
	}
	s.read++
	if s.inFile++; s.hasLines() { // files that were joined with cat have byte order marks inside
		text = bytes.TrimPrefix(bytes.TrimSuffix(text, []byte("\r")), []byte("\ufeff"))
	}
	if s.format != JSON || !opensObject(text) {
		return text, nil
	}
	text, lines, err := s.parts.restOfObject()
	s.read += lines
	return text, err
}

func (s *Source) parse(text []byte) (r *Record, err error) {
	if s.format == JSON {
		r, err = s.parseObject(text)
	} else {
		r, err = s.parseText(text)
	}
	if err != nil {
		return nil, err
	}
	if r.Key == nil {
		r.Key = s.Key
	}
	if s.Tombstones && len(r.Value) == 0 {
		r.Value = nil
	} else if s.ExpectsEmpty {
		s.warn("it is written as a value, because only an empty one is a tombstone; to delete the key, add --value ''")
	}
	r.Headers = append(r.Headers, s.Headers...)
	return r, nil
}

var errCarriageReturns = fmt.Errorf(`%w: its lines end with CR alone: pass it through tr '\r' '\n', or add --format `+
	`raw to store it as one record`, ErrInput)

// endsLinesWithCR reports whether a text is a whole file without LF, but with a CR inside.
func (s *Source) endsLinesWithCR(text []byte) bool {
	return s.inFile == 1 && s.parts.unended && bytes.IndexByte(text, '\r') >= 0 && bytes.IndexByte(text, '\n') < 0
}

func (s *Source) parseObject(text []byte) (*Record, error) {
	r, err := ParseJSON(text)
	switch {
	case err != nil && s.endsLinesWithCR(text):
		return nil, errCarriageReturns
	case err != nil && s.Format == Auto && !errors.Is(err, errUncommitted):
		return nil, fmt.Errorf("%w; the input looks like records from topic consume -o json%s", err, asText)
	case err != nil:
		return nil, err
	}
	if !r.Timestamp.IsZero() && checkTimestamp(r.Timestamp.UnixMilli()) != nil {
		s.warn("the timestamp does not look like milliseconds since 1970, but is kept, because the record was exported")
	}
	if s.Key != nil && r.Key != nil {
		s.warn("the record keeps its own key; --key is only for records without one")
	}
	if r.Offset >= 0 && r.Partition != AnyRange && !s.KeepRanges {
		if r.Key != nil && s.keys.add(r) {
			s.warn("the key was read from several ranges, so an older value may now follow a newer one; --keep-ranges " +
				"and vtopctl topic copy avoid that")
		}
		if r.Partition = sameRangeAs(r.Partition); r.Key != nil || s.Key != nil {
			r.Partition = AnyRange
		}
	}
	return r, nil
}

func (s *Source) parseText(text []byte) (*Record, error) {
	switch auto := s.Format == Auto; {
	case s.Format == Raw && holdsExport(text):
		s.warn("the value is output of topic consume -o json, and is stored as it is; pipe it in to get its records")
	case !s.hasLines():
	case auto && s.endsLinesWithCR(text):
		return nil, errCarriageReturns
	case auto && holdsExport(text):
		return nil, fmt.Errorf("%w: it has a record from topic consume -o json after other text%s", ErrInput, asText)
	case auto && bytes.IndexByte(text, 0) >= 0:
		s.warn(`a zero byte stays in the record; for binary data, see --format raw and --delimiter '\0'`)
	case bytes.IndexByte(text, '\r') >= 0:
		s.warn(`a CR stays in the record; if it ends a line, use --delimiter '\r'`)
	}
	r := &Record{Partition: AnyRange, Value: append([]byte{}, text...)}
	if len(s.KeySeparator) > 0 {
		var found bool
		if r.Key, r.Value, found = bytes.Cut(r.Value, s.KeySeparator); !found {
			return nil, fmt.Errorf("%w: the key separator %q is missing", ErrInput, s.KeySeparator)
		}
	}
	return r, nil
}
