package records

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/internal/base/input"
)

// Format is the form of an input.
type Format string

// The formats of an input.
const (
	// Auto is JSON for an export, and Text for what does not resemble one: see detect.go.
	Auto Format = "auto"
	// Text has one value on each line.
	Text Format = "text"
	// JSON has one object on each line, or indented objects; see parseJSONWith. Blank lines are ignored.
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
	// OtherKey is the second meaning of Key, if that was typed: see TypedKey.
	OtherKey byteform.Reading
	// EncodeKey and EncodeValue, unless they are nil, get the keys and values of the input that are not null. Key is
	// written as it is.
	EncodeKey, EncodeValue Encoder
	// Warnings, unless it is nil, looks at each finished record.
	Warnings func(*Record) []string
	// Tombstones makes empty values null.
	Tombstones bool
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

// topicRules says how the records of a Source will be stored.
type topicRules struct {
	// largestBatch is in bytes, after compression.
	largestBatch int
	compressed   bool
	// Neither of these is true if the topic's settings are unknown.
	compacted, keepsAll bool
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
	topic        topicRules
	// keys is nil before the first exported record with a key. replaced counts the records that it has left out.
	keys     *keyOrder
	replaced atomic.Int64
	// decodedKey and decodedValue are the decoded forms in the last line.
	decodedKey, decodedValue []byte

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
	return &Source{Input: in, files: files, ahead: in.Lines, warned: map[string]bool{},
		topic: topicRules{largestBatch: maxText}}
}

// Unit returns the word for what Lines counts.
func (in *Input) Unit() string {
	if in.hasLines() {
		return "line"
	}
	return "record"
}

func (in *Input) hasLines() bool { return in.Format != Raw && len(in.Delimiter) == 0 }

// hasObjects reports whether the current file is a series of JSON documents, which may be indented.
func (s *Source) hasObjects() bool { return s.format == JSON || s.format == Text && s.encodesLines() }

func (in *Input) encodesLines() bool {
	return in.EncodeValue != nil && in.hasLines() && len(in.KeySeparator) == 0 && !in.Tombstones
}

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
			s.noteSkipped(text)
		case s.format == Text && s.hasObjects() && len(bytes.TrimSpace(text)) == 0:
			s.warn(`blank lines are skipped; an empty string is ""`)
		case s.format == JSON && len(bytes.TrimSpace(text)) == 0, len(s.KeySeparator) > 0 && len(text) == 0:
		default:
			r, err := s.parse(text)
			if errors.Is(err, errReplaced) {
				s.replaced.Add(1)
				continue // its lines belong to the next record, as blank ones do
			}
			s.span = LineSpan{s.span.Last + 1, s.read}
			return r, err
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
	} else if s.EncodeValue != nil && s.Format == Raw {
		from = input.NewTextReader(from)
	}
	if s.format = s.Format; s.Format == Auto {
		s.format, from, err = s.detect(from)
	}
	if s.format == JSON {
		limit = maxJSON
	}
	s.parts, s.inFile = newSplitter(from, delimiter, limit, fit{batch: s.topic.largestBatch, escaped: s.format == JSON,
		shrinks: s.topic.compressed || s.EncodeKey != nil || s.EncodeValue != nil}), 0
	return err
}

// nextText returns the text of the next record, or io.EOF at the end of a file. An empty file is a record if it is raw.
func (s *Source) nextText() ([]byte, error) {
	if s.parts == nil {
		if err := s.begin(); err != nil {
			return nil, err
		}
	}
	s.parts.unwanted = s.line < s.ahead[0].First
	text, err := s.parts.next()
	if err != nil && (err != io.EOF || s.inFile > 0 || s.Format != Raw) {
		return nil, err
	}
	s.read++
	if s.inFile++; s.hasLines() { // files that were joined with cat have byte order marks inside
		text = bytes.TrimPrefix(bytes.TrimSuffix(text, []byte("\r")), []byte("\ufeff"))
	}
	if !s.hasObjects() || !opensObject(text) {
		return text, nil
	}
	text, lines, err := s.parts.restOfObject()
	s.read += lines
	return text, err
}
