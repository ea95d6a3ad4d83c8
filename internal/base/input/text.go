// Package input reads what people type and save: sizes, rates, durations, times, numbers, addresses, lists, names and
// text files. vtopd and vtopctl use it for every flag, variable, setting and file.
//
// All parsers follow the same rules:
//
//  1. Blanks and invisible characters around a value do not count, and neither does the case of a unit or keyword.
//  2. A form with one possible meaning is accepted. A form with two is refused, and the error names the cause.
//  3. An error quotes the value and gives an example. The caller adds the name of the flag.
package input

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize/english"
)

// blank reports whether r is white space, including a no-break space, or a format character such as a zero-width
// space, a direction mark or a byte order mark. All of these come along when text is copied from a web page.
func blank(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// Trim removes blanks and invisible characters from both ends of text.
func Trim(text string) string { return strings.TrimFunc(text, blank) }

const quotes = "\"'‘’‚“”„«»"

// Clean is Trim for a value that never has quotes of its own. It also removes a pair of quotes, which stay in the value
// when they are typographic, or when it comes from a file of variables that no shell has read.
func Clean(text string) string {
	text = Trim(text)
	first, n := utf8.DecodeRuneInString(text)
	last, m := utf8.DecodeLastRuneInString(text)
	if len(text) >= n+m && strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last) {
		return Trim(text[n : len(text)-m])
	}
	return text
}

// Name returns a name without the blanks around it. It refuses an empty name, and one with a character that can't be
// seen, because two names that look the same would then differ.
func Name(text string) (string, error) {
	name := Trim(text)
	if name == "" {
		return "", fmt.Errorf("name %q is empty", text)
	}
	if !utf8.ValidString(name) {
		return "", fmt.Errorf("name %q is not valid UTF-8", text)
	}
	for _, r := range name {
		if !strconv.IsPrint(r) {
			return "", fmt.Errorf("name %q contains the invisible character %U: type it again", text, r)
		}
	}
	return name, nil
}

// List splits text at commas and line breaks, and cleans the items. It omits empty ones.
func List(text string) []string {
	return split(text, func(r rune) bool { return r == ',' || r == '\n' })
}

// Words is List for items that contain no blanks or semicolons, such as addresses and topics. So those separate items
// too.
func Words(text string) []string {
	return split(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
}

func split(text string, separator func(rune) bool) (items []string) {
	text = Trim(text)
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") && strings.ContainsAny(text, quotes) {
		text = text[1 : len(text)-1] // a list as in TOML or JSON, not an IPv6 address
	} else if inner := Clean(text); !strings.ContainsAny(inner, quotes) {
		text = inner
	}
	for item := range strings.FieldsFuncSeq(text, separator) {
		if item = Clean(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// Choice returns the allowed keyword that text names. Case does not matter, and "_" is the same as "-".
func Choice(text string, allowed ...string) (string, error) {
	fold := strings.NewReplacer("_", "-").Replace
	for _, keyword := range allowed {
		if strings.EqualFold(fold(Clean(text)), fold(keyword)) {
			return keyword, nil
		}
	}
	return "", fmt.Errorf("%q: want %s", text, english.WordSeries(allowed, "or"))
}

// Bool reads true, yes, on or 1, and their opposites.
func Bool(text string) (bool, error) {
	switch strings.ToLower(Clean(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("%q: want true or false", text)
}
