// Package plain is the filter for text that vtop did not write, such as a client's id, on its way to a terminal or a
// log. It replaces every character that is not printable with its Go escape: control characters, and so escape
// sequences and line breaks; bidirectional controls; invisible characters; and bytes that are not valid UTF-8.
//
// Use Text for a value, Line for a message that may contain values, and JSON for encoded JSON. Filtering a text twice
// gives the same result as filtering it once.
package plain

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Safe reports whether s can be printed as it is.
func Safe(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}

// Text returns s if it is safe, and otherwise s in quotes with escapes, which strconv.Unquote reverses.
func Text(s string) string {
	if Safe(s) {
		return s
	}
	return strconv.Quote(s)
}

// Line returns s as one safe line. Unlike Text, it adds no quotes.
func Line(s string) string { return escape(s, "") }

// Lines is like Line, but keeps line feeds and tabs. It is for text whose lines are vtop's own.
func Lines(s string) string { return escape(s, "\n\t") }

func escape(s, keep string) string {
	if Safe(strings.TrimRight(s, keep)) {
		return s
	}
	var out strings.Builder
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		if Safe(s[:n]) || strings.ContainsRune(keep, r) {
			out.WriteString(s[:n])
		} else {
			quoted := strconv.Quote(s[:n])
			out.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[n:]
	}
	return out.String()
}

// Writer applies a filter to each write, which must consist of complete characters.
type Writer struct {
	Out io.Writer
	// JSON selects the filter JSON instead of Lines.
	JSON bool
}

func (w Writer) Write(p []byte) (int, error) {
	var err error
	if w.JSON {
		_, err = w.Out.Write(JSON(p))
	} else {
		_, err = io.WriteString(w.Out, Lines(string(p)))
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// JSON returns the output of encoding/json with the same meaning, but safe to print. That package escapes the ASCII
// control characters, but not DEL, the C1 controls or the bidirectional controls.
func JSON(encoded []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(encoded); {
		if encoded[i] < 0x7f {
			i++
			continue
		}
		r, n := utf8.DecodeRune(encoded[i:])
		if n == 1 || !strconv.IsPrint(r) {
			out = append(out, encoded[copied:i]...)
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
			copied = i + n
		}
		i += n
	}
	if out == nil {
		return encoded
	}
	return append(out, encoded[copied:]...)
}

// Valid replaces each byte that is not UTF-8 with U+FFFD, as JSON and Kafka's protocol show it.
func Valid(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return string([]rune(s))
}
