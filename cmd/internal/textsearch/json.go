package textsearch

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// JSON writes each character of shortEscapes as a backslash and the letter at the same place in shortLetters.
const shortEscapes, shortLetters = "\"\\/\b\f\n\r\t", `"\/bfnrt`

// unescape appends data with its JSON escapes decoded. Any other backslash stays. The result is never longer, so dst
// may be the start of data.
func unescape(dst, data []byte) []byte {
	for {
		i := bytes.IndexByte(data, '\\')
		if i < 0 || i == len(data)-1 {
			return append(dst, data...)
		}
		dst, data = append(dst, data[:i]...), data[i:]
		if c, n := codePoint(data); n > 0 {
			dst, data = utf8.AppendRune(dst, c), data[n:]
		} else if at := strings.IndexByte(shortLetters, data[1]); at >= 0 {
			dst, data = append(dst, shortEscapes[at]), data[2:]
		} else {
			dst, data = append(dst, '\\'), data[1:]
		}
	}
}

// codePoint reads one escape such as \u00fc, or the two of a surrogate pair. Their length is 0 if data has neither.
func codePoint(data []byte) (c rune, length int) {
	const size = len(`\u00fc`)
	unit := func(data []byte) rune {
		var code [2]byte
		if len(data) < size || data[0] != '\\' || data[1] != 'u' {
			return -1
		} else if _, err := hex.Decode(code[:], data[2:size]); err != nil {
			return -1
		}
		return rune(code[0])<<8 | rune(code[1])
	}
	if c = unit(data); c < 0 {
		return 0, 0
	} else if !utf16.IsSurrogate(c) {
		return c, size
	} else if c = utf16.DecodeRune(c, unit(data[size:])); c == utf8.RuneError {
		return 0, 0
	}
	return c, 2 * size
}

var (
	// boundary matches the end of a string that is the name of a member, or that another string follows.
	boundary = regexp.MustCompile(`^"\s*(:|,\s*")`)
	// outside matches the next token outside of a string, or the start of a string.
	outside = regexp.MustCompile(`^\s*([{}\[\]:,]|"(?s:[^"\\]|\\.?)*"?|[^\s{}\[\]:,"]+)`)
)

// tokens splits a part of a JSON document where an encoder may put blanks. It returns nil for any other text.
func tokens(text string) (out []string) {
	var quotes []int
	closing := -1
	for i := 0; i < len(text) && closing < 0; i++ {
		if text[i] == '\\' {
			i++
		} else if text[i] == '"' {
			if quotes = append(quotes, i); boundary.MatchString(text[i:]) {
				closing = i
			}
		}
	}
	array := strings.HasPrefix(text, "[") && json.Valid([]byte(text))
	if closing < 0 && !array || !utf8.ValidString(text) {
		return nil
	}
	if len(quotes)%2 == 1 { // the text begins inside a string
		out, text = append(out, text[:quotes[0]+1]), text[quotes[0]+1:]
	}
	for m := outside.FindStringSubmatch(text); m != nil; m = outside.FindStringSubmatch(text) {
		out, text = append(out, m[1]), text[len(m[0]):]
	}
	if text != "" { // a blank at the end says that a number ends there
		out[len(out)-1] += text
	}
	return out
}

// newTest returns a function that finds one spelling of a text, with any blanks between its JSON tokens.
func newTest(text string, anyCase bool) (func([]byte) bool, error) {
	exact, err := newSubstring(text, anyCase)
	parts := tokens(text)
	if err != nil {
		return nil, err
	} else if len(parts) < 2 {
		return exact.in, nil
	}
	// A pattern is slow, so it only reads data that has all the longer tokens.
	var needed []*substring
	var quoted []string
	for _, part := range parts {
		if quoted = append(quoted, regexp.QuoteMeta(part)); len(part) > 1 {
			token, _ := newSubstring(part, anyCase) // the whole text has passed
			needed = append(needed, token)
		}
	}
	expression := strings.Join(quoted, `\s*`)
	if anyCase {
		expression = "(?i)" + expression
	}
	pattern, err := regexp.Compile(expression)
	return func(data []byte) bool {
		for _, token := range needed {
			if !token.in(data) {
				return false
			}
		}
		return exact.in(data) || pattern.Match(data)
	}, err
}
