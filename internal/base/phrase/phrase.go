// Package phrase has the pieces of English that messages for operators share.
package phrase

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
)

func AllOf(names []string) string { return english.WordSeries(names, "and") }

func AnyOf(names []string) string { return english.WordSeries(names, "or") }

// SomeOf lists the first names and counts the rest.
func SomeOf(names []string) string { return UpTo(3, names) }

// UpTo is SomeOf with another number of names.
func UpTo(shown int, names []string) string {
	if len(names) <= shown {
		return AllOf(names)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

type integer interface {
	~int | ~int16 | ~int32 | ~int64 | ~uint | ~uint32 | ~uint64
}

// Plural returns the words that agree with n.
func Plural[N integer](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Counted returns "1 range" or "2 ranges".
func Counted[N integer](n N, noun string) string {
	return CountedAs(n, noun, english.PluralWord(2, noun, ""))
}

// CountedAs is Counted for words that change in other ways: "1 range has" or "2 ranges have".
func CountedAs[N integer](n N, one, many string) string {
	return fmt.Sprintf("%d %s", n, Plural(n, one, many))
}

// WithAction appends an action, which starts with a verb, as a sentence of its own.
func WithAction(text, action string) string {
	return text + ". " + strings.ToUpper(action[:1]) + action[1:]
}

// Roughly formats a duration in days, or rounded to seconds.
func Roughly(d time.Duration) string {
	if days := d / (24 * time.Hour); days >= 2 {
		return fmt.Sprintf("%d days", days)
	}
	return d.Round(time.Second).String()
}

// InAbout rounds a forecast: "in about 3 h".
func InAbout(d time.Duration) string {
	switch {
	case d >= 90*time.Minute:
		return fmt.Sprintf("in about %d h", d.Round(time.Hour)/time.Hour)
	case d >= 90*time.Second:
		return fmt.Sprintf("in about %d min", d.Round(time.Minute)/time.Minute)
	}
	return fmt.Sprintf("in about %d s", max(1, d.Round(time.Second)/time.Second))
}

// GroupArgument returns a group id for a suggested command, or a placeholder if a shell would not take it as it is.
func GroupArgument(id string) string { return Argument(id, "GROUP") }

// Argument returns a client's text for a suggested command, or the placeholder if a shell would not take it as it is.
func Argument(id, placeholder string) string {
	const harmless = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:/@"
	if strings.Trim(id, harmless) != "" || strings.HasPrefix(id, "-") {
		return placeholder
	}
	return id
}
