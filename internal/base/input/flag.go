package input

import (
	"fmt"
	"strings"
	"time"
)

// Flag is the value of a flag. It implements pflag.Value. What String returns, Set reads as the same value.
type Flag[T any] struct {
	value  *T
	kind   string
	parse  func(string) (T, error)
	format func(T) string
}

// Type returns the word for the value in the help.
func (f *Flag[T]) Type() string { return f.kind }

func (f *Flag[T]) String() string { return f.format(*f.value) }

// Set parses text. After an error, the value is unchanged.
func (f *Flag[T]) Set(text string) error {
	v, err := f.parse(text)
	if err == nil {
		*f.value = v
	}
	return err
}

// Bytes is a type that holds a number of bytes.
type Bytes interface {
	~int | ~int32 | ~int64 | ~uint64
}

// SizeFlag returns a flag that reads a Size into p.
func SizeFlag[T Bytes](p *T) *Flag[T] { return bytesFlag(p, "size", Size) }

// RateFlag returns a flag that reads a Rate into p.
func RateFlag[T Bytes](p *T) *Flag[T] { return bytesFlag(p, "rate", Rate) }

func bytesFlag[T Bytes](p *T, kind string, parse func(string) (int64, error)) *Flag[T] {
	return &Flag[T]{p, kind, func(text string) (T, error) {
		n, err := parse(text)
		if int64(T(n)) != n {
			err = fmt.Errorf("%s %q: want less than 2 GiB", kind, text)
		}
		return T(n), err
	}, func(n T) string { return FormatSize(int64(n)) }}
}

// DurationFlag returns a flag that reads a Duration into p.
func DurationFlag(p *time.Duration) *Flag[time.Duration] {
	return &Flag[time.Duration]{p, "duration", Duration, time.Duration.String}
}

// TimeFlag returns a flag that reads a Time into p. The zero time means that the flag is not set.
func TimeFlag(p *time.Time) *Flag[time.Time] {
	parse := func(text string) (time.Time, error) { return Time(text, time.Now()) }
	return &Flag[time.Time]{p, "time", parse, func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(time.RFC3339Nano)
	}}
}

// ChoiceFlag returns a flag that reads one of the allowed keywords into p.
func ChoiceFlag[T ~string](p *T, allowed ...string) *Flag[T] {
	return &Flag[T]{p, "string", func(text string) (T, error) {
		keyword, err := Choice(text, allowed...)
		return T(keyword), err
	}, func(keyword T) string { return string(keyword) }}
}

// ListValue is the value of a flag that takes a list and may be repeated. It implements pflag.SliceValue.
type ListValue struct {
	items *[]string
	split func(string) []string
	given bool
}

// ListFlag returns a flag that reads a List into p. The first use replaces the default.
func ListFlag(p *[]string) *ListValue { return &ListValue{items: p, split: List} }

// WordsFlag is like ListFlag for Words.
func WordsFlag(p *[]string) *ListValue { return &ListValue{items: p, split: Words} }

// Type returns the name that pflag has for lists.
func (*ListValue) Type() string { return "stringSlice" }

func (l *ListValue) String() string { return strings.Join(*l.items, ",") }

// Set adds the items in text.
func (l *ListValue) Set(text string) error {
	if !l.given {
		*l.items, l.given = nil, true
	}
	return l.Append(text)
}

// Append adds the items in text, also to the default.
func (l *ListValue) Append(text string) error {
	*l.items = append(*l.items, l.split(text)...)
	return nil
}

// Replace sets the list to the items in texts.
func (l *ListValue) Replace(texts []string) error {
	var items []string
	for _, text := range texts {
		items = append(items, l.split(text)...)
	}
	*l.items = items
	return nil
}

// GetSlice returns the items.
func (l *ListValue) GetSlice() []string { return *l.items }

// TextFlag returns a flag that reads a string into p, as Clean returns it.
func TextFlag[T ~string](p *T) *Flag[T] { return stringFlag(p, Clean) }

// KeywordFlag is TextFlag for a keyword in lower case that the caller checks.
func KeywordFlag[T ~string](p *T) *Flag[T] {
	return stringFlag(p, func(text string) string { return strings.ToLower(Clean(text)) })
}

// PathFlag returns a flag that reads a Path into p.
func PathFlag(p *string) *Flag[string] { return stringFlag(p, Path) }

func stringFlag[T ~string](p *T, clean func(string) string) *Flag[T] {
	return &Flag[T]{p, "string", func(text string) (T, error) { return T(clean(text)), nil },
		func(text T) string { return string(text) }}
}
