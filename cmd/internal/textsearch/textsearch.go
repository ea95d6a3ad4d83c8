// Package textsearch finds a text in the bytes of a record, however JSON spells it.
//
// Encoders differ in which characters they escape, and in the blanks around their punctuation. Some records also have
// one document in a string of another. The data need not be valid JSON: it may follow a binary header.
package textsearch

import (
	"bytes"
	"math"
	"regexp"
	"strings"
)

const (
	// maxLevels is how often the escapes of the data are decoded, for documents in strings.
	maxLevels = 3
	// partBytes is how much of long data is decoded at a time.
	partBytes = 256 << 10
	// A match may have maxSpelling bytes for each byte of the text, and maxBlanks more between its tokens.
	maxSpelling = 16
	maxBlanks   = 4 << 10
)

// Search is a text or a pattern to search for. It is not safe for concurrent use.
type Search struct {
	// tests has a function for each spelling of the text.
	tests []func([]byte) bool
	// escape is the start of the escapes that can hide a match. It is nil if none can.
	escape []byte
	// longest limits the length of a match.
	longest int
	// mayBeReadable is set if the text may be a part of a result of Readable, which decodes only some escapes.
	mayBeReadable bool
	decoded       []byte
}

// Text returns nil for an empty text. With anyCase, characters are equal as in strings.EqualFold.
func Text(text string, anyCase bool) (*Search, error) {
	if text == "" {
		return nil, nil
	}
	spellings := []string{text}
	if strings.Contains(text, `\u`) || strings.Contains(text, `\/`) && text != `\/` {
		if decoded := string(unescape(nil, []byte(text))); decoded != text {
			spellings = append(spellings, decoded)
		}
	}
	s := &Search{escape: []byte(`\u`), longest: maxSpelling*len(text) + maxBlanks}
	s.mayBeReadable = strings.Contains(text, `\`) && strings.ContainsFunc(text, isSometimesEscaped)
	for _, spelling := range spellings {
		test, err := newTest(spelling, anyCase)
		if err != nil {
			return nil, err
		}
		if s.tests = append(s.tests, test); strings.ContainsAny(spelling, shortEscapes) {
			s.escape = []byte(`\`)
		}
	}
	return s, nil
}

// Bytes searches for exactly these bytes. It returns nil for none.
func Bytes(data []byte) *Search {
	if len(data) == 0 {
		return nil
	}
	exact, _ := newSubstring(string(data), false) // only a search in any case can fail
	return &Search{tests: []func([]byte) bool{exact.in}}
}

// Pattern searches for a regular expression. It decodes escapes only if the expression has a character that some
// encoders escape and others don't. Any other expression may be about the escapes themselves.
func Pattern(p *regexp.Regexp) *Search {
	s := &Search{tests: []func([]byte) bool{p.Match}, longest: math.MaxInt / 4}
	if strings.ContainsFunc(p.String(), isSometimesEscaped) {
		s.escape = []byte(`\`)
	}
	return s
}

func isSometimesEscaped(c rune) bool { return c > '~' || strings.ContainsRune(`/&<>'`, c) }

// In reports whether data has a match.
func (s *Search) In(data []byte) bool {
	if s.passes(data) {
		return true
	}
	if s.escape == nil || !bytes.Contains(data, s.escape) {
		return false
	}
	levels := s.levelsOf(data)
	for step := max(partBytes, s.longest); len(data) > step+s.longest; {
		if s.inDecoded(data[:step+s.longest], levels) {
			return true
		}
		// The next part begins before a run of backslashes, or else at an even place in it.
		run := step - len(bytes.TrimRight(data[:step], `\`))
		data = data[step-run%(1<<maxLevels):]
	}
	return s.inDecoded(data, levels)
}

// levelsOf returns how deep strings can be nested in data. Otherwise the path C:\temp would seem to have a tab.
// An escape with \u occurs in no such text by chance.
func (s *Search) levelsOf(data []byte) int {
	switch {
	case len(s.escape) > 1, bytes.Contains(data, []byte(`\"`)), bytes.Contains(data, []byte(`\u0022`)):
		return maxLevels
	case bytes.IndexByte(data, '"') >= 0, bytes.Contains(data, []byte(`\u00`)):
		return 1
	}
	return 0
}

func (s *Search) passes(data []byte) bool {
	for _, test := range s.tests {
		if test(data) {
			return true
		}
	}
	return false
}

func (s *Search) inDecoded(data []byte, levels int) bool {
	if s.mayBeReadable && levels > 0 {
		if s.decoded = appendReadable(s.decoded[:0], data); s.passes(s.decoded) {
			return true
		}
	}
	for level := 0; level < levels && bytes.Contains(data, s.escape); level++ {
		if s.decoded = unescape(s.decoded[:0], data); len(s.decoded) == len(data) {
			break
		}
		if data = s.decoded; s.passes(data) {
			return true
		}
	}
	return false
}
