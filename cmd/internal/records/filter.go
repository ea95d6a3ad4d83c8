package records

import (
	"bytes"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// Filter selects records. A record must meet all conditions that are set.
type Filter struct {
	// Key must be equal to the record's key. An empty key does not match a null one.
	Key []byte
	// Headers must all be present. A nil value matches any value.
	Headers []Header
	// Text must occur in the key, the value, or the value of a header.
	Text *textsearch.Search
	// Contents, unless it is nil, gives Key and Text a second chance, and may add a condition.
	Contents Contents

	// shown has the second meanings of typed conditions. Query.Shown says when they count.
	shown shownBytes
}

// Contents looks at what the bytes of a record stand for. An error other than Unchecked ends the read.
type Contents interface {
	HasKey(r *Record, key []byte) (bool, error)
	HasText(r *Record, text *textsearch.Search) (bool, error)
	Selects(r *Record) (bool, error)
}

// Unchecked says why a condition makes no sense for a record. The record does not match, and is counted. A group
// does not move past it.
type Unchecked string

func (u Unchecked) Error() string { return string(u) }

// Postponed is an error of Contents or a Sink that may pass. A read that follows tries the record again.
type Postponed struct{ Err error }

func (p Postponed) Error() string { return p.Err.Error() }
func (p Postponed) Unwrap() error { return p.Err }

// shownBytes has the bytes that vtop shows as the texts of a filter.
type shownBytes struct {
	key []byte
	// values has those of Filter.Headers, by their index.
	values map[int][]byte
	text   *textsearch.Search
	// names has all of them, for a note.
	names []string
}

// guess returns the second meaning of a text, or nil.
func (s *shownBytes) guess(text string) []byte {
	data := byteform.Guess(text).Bytes
	if data != nil {
		s.names = append(s.names, byteform.Show(data))
	}
	return data
}

// TypeKey sets Key to a text that may also stand for the bytes that vtop shows in that way.
func (f *Filter) TypeKey(text string) { f.Key, f.shown.key = []byte(text), f.shown.guess(text) }

// TypeHeader is like TypeKey, and adds a header.
func (f *Filter) TypeHeader(h Header) {
	if data := f.shown.guess(string(h.Value)); data != nil {
		if f.shown.values == nil {
			f.shown.values = map[int][]byte{}
		}
		f.shown.values[len(f.Headers)] = data
	}
	f.Headers = append(f.Headers, h)
}

// TypeText is like TypeKey for Text. A doubtful meaning counts only if it is too long to occur by chance.
func (f *Filter) TypeText(text string, anyCase bool) (err error) {
	const unique = 8
	other := byteform.Guess(text)
	if other.Likely && !plain.Safe(string(other.Bytes)) || other.Form != byteform.Escaped && len(other.Bytes) >= unique {
		f.shown.text = textsearch.Bytes(f.shown.guess(text))
	}
	f.Text, err = textsearch.Text(text, anyCase)
	return err
}

// Selects reports whether any condition is set.
func (f *Filter) Selects() bool {
	return f.Key != nil || len(f.Headers) > 0 || f.Text != nil || f.Contents != nil
}

// Matches reports whether a record meets the conditions as they are written.
func (f *Filter) Matches(r *Record) (bool, error) { return f.matches(r, &shownBytes{}) }

func (f *Filter) matches(r *Record, or *shownBytes) (_ bool, err error) {
	for i, want := range f.Headers {
		if !slices.ContainsFunc(r.Headers, func(h Header) bool {
			return h.Key == want.Key && (want.Value == nil || same(h.Value, want.Value) || same(h.Value, or.values[i]))
		}) {
			return false, nil
		}
	}
	ok := f.Key == nil || same(r.Key, f.Key) || same(r.Key, or.key)
	if !ok && f.Contents != nil {
		ok, err = f.Contents.HasKey(r, f.Key)
	}
	if !ok {
		return false, err
	}
	ok = f.Text == nil || anyPart(r, f.Text) || or.text != nil && anyPart(r, or.text)
	if !ok && f.Contents != nil {
		ok, err = f.Contents.HasText(r, f.Text)
	}
	if !ok || f.Contents == nil {
		return ok, err
	}
	return f.Contents.Selects(r)
}

// same is false if either side is null.
func same(a, b []byte) bool { return a != nil && b != nil && bytes.Equal(a, b) }

// anyPart reports whether the key, the value or the value of a header has a match. A null part never does.
func anyPart(r *Record, s *textsearch.Search) bool {
	return r.Value != nil && s.In(r.Value) || r.Key != nil && s.In(r.Key) ||
		slices.ContainsFunc(r.Headers, func(h Header) bool { return h.Value != nil && s.In(h.Value) })
}
