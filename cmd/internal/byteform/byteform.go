// Package byteform reads the forms in which vtop shows a key, a value or a header that is not plain text.
//
// Any text can also be a key of its own. So Form.Decode takes the form from its caller, and Guess only returns a
// second meaning of a text.
package byteform

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// Form is a way to write bytes.
type Form string

// The forms of bytes.
const (
	// Text stands for its own bytes.
	Text Form = "text"
	// Hex is 00ff or 0x00ff, "hex 00 ff" as in the console's lists, or the dump on a record's page.
	Hex Form = "hex"
	// Base64 is as in the JSON of a record. The padding is optional, and the alphabet for URLs works too.
	Base64 Form = "base64"
	// Escaped has the escapes of Go and of JSON, as in vtopctl's table. The quotes around it are optional.
	Escaped Form = "escaped"
)

// Encoded lists the forms other than Text.
var Encoded = []Form{Hex, Base64, Escaped}

// Decode returns the bytes of a text. They are never nil, which would be a null key or value.
func (f Form) Decode(text string) ([]byte, error) {
	data, err := []byte(text), error(nil)
	switch f {
	case Hex:
		data, err = decodeHex(input.Clean(text))
	case Base64:
		data, err = decodeBase64(input.Clean(text))
	case Escaped:
		inner, _ := cutQuotes(text)
		data, err = unescape(inner)
	}
	if err != nil {
		return nil, fmt.Errorf("%.80q: %w", text, err)
	}
	return append([]byte{}, data...), nil
}

// dumpBytes is the number of bytes in a line of a dump.
const dumpBytes = 16

var (
	dumpLine  = regexp.MustCompile(`^([0-9a-f]{8})((?:\s+[0-9a-f]{2}){1,16})\s+\|`)
	hexPrefix = regexp.MustCompile(`^hex\b|\b0x|\\x`)
	hexPairs  = regexp.MustCompile(`^[0-9a-fA-F]{2}(\s+[0-9a-fA-F]{2})+$`)
	hexList   = regexp.MustCompile(`^hex +[0-9a-fA-F]+\b`)
	// hexNumber is narrow, because a decimal number is valid hexadecimal too.
	hexNumber = regexp.MustCompile(`^(0x[0-9a-fA-F]+|0000[0-9a-fA-F]{12,}|00[0-9]*[a-fA-F][0-9a-fA-F]*)$`)
	// jsonEscape matches the escapes that Go lacks: that of a slash, and a surrogate pair.
	jsonEscape = regexp.MustCompile(`^\\(/|u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2}))`)

	errHex    = errors.New(`want two hexadecimal digits for each byte, such as 00ff or "00 ff"`)
	errBase64 = errors.New("want base64, such as AP8=")
	errEscape = errors.New(`want text with escapes such as \x00, \u00fc, \n or \\`)
)

func decodeHex(text string) ([]byte, error) {
	if dumpLine.MatchString(text) {
		return decodeDump(text)
	}
	var data []byte
	for word := range strings.FieldsFuncSeq(hexPrefix.ReplaceAllString(strings.ToLower(text), " "), func(c rune) bool {
		return unicode.IsSpace(c) || c == ':' || c == ','
	}) {
		var err error
		if data, err = hex.AppendDecode(data, []byte(word)); err != nil {
			return nil, errHex
		}
	}
	return data, nil
}

// decodeDump reads the output of hex.Dump, also after a field for one line has removed its line ends.
func decodeDump(text string) (data []byte, _ error) {
	for text != "" {
		m := dumpLine.FindStringSubmatch(text)
		if m == nil || m[1] != fmt.Sprintf("%08x", len(data)) || len(data)%dumpBytes != 0 {
			return nil, errors.New("want the complete lines of the dump, from the first one")
		}
		line, _ := hex.DecodeString(strings.Join(strings.Fields(m[2]), "")) // the pattern has checked the digits
		data, text = append(data, line...), text[len(m[0]):]
		text = strings.TrimSpace(text[min(len(text), len(line)+len("|")):])
	}
	return data, nil
}

func decodeBase64(text string) ([]byte, error) {
	text = strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text, "="))
	data, err := base64.RawStdEncoding.Strict().DecodeString(text)
	if err != nil {
		return nil, errBase64
	}
	return data, nil
}

func cutQuotes(text string) (inner string, quoted bool) {
	if len(text) < 2 || text[0] != '"' || text[len(text)-1] != '"' {
		return text, false
	}
	return text[1 : len(text)-1], true
}

func unescape(text string) (data []byte, _ error) {
	for text != "" {
		plainPart, _, _ := strings.Cut(text, `\`)
		if data, text = append(data, plainPart...), text[len(plainPart):]; text == "" {
			break
		}
		if escape := jsonEscape.FindString(text); escape != "" {
			var c string
			_ = json.Unmarshal([]byte(`"`+escape+`"`), &c) // the pattern has checked it
			data, text = append(data, c...), text[len(escape):]
		} else if c, isRune, rest, err := strconv.UnquoteChar(text, '"'); err != nil {
			return nil, errEscape
		} else if text = rest; isRune {
			data = utf8.AppendRune(data, c)
		} else {
			data = append(data, byte(c))
		}
	}
	return data, nil
}

// Reading is the second meaning of a text.
type Reading struct {
	// Bytes is nil if the text has none.
	Bytes []byte
	Form  Form
	// Likely says that hardly any text of its own looks like this.
	Likely bool
}

// SaysHex reports whether a text begins as the console shows bytes. It may still be invalid, as after it was cut.
func SaysHex(text string) bool {
	text = input.Trim(text)
	return hexList.MatchString(text) || dumpLine.MatchString(text)
}

// Guess returns the bytes that vtop may have shown as text.
func Guess(text string) Reading {
	trimmed := input.Trim(text)
	named, spaced := SaysHex(trimmed), hexPairs.MatchString(trimmed)
	if named || spaced || hexNumber.MatchString(trimmed) {
		if data, _ := Hex.Decode(trimmed); len(data) > 0 && (named || !plain.Safe(string(data))) {
			return Reading{data, Hex, named || spaced && bytes.Contains(data, []byte{0, 0})}
		}
		return Reading{}
	}
	inner, quoted := cutQuotes(text)
	if quoted && (inner == "" || inner == "-" || strings.TrimSpace(inner) != inner) || strings.Contains(inner, `\`) {
		data, _ := Escaped.Decode(text)
		binary := strings.Contains(inner, `\x`) || strings.HasPrefix(inner, `\u00`) ||
			quoted && strings.Contains(inner, `\u00`)
		return Reading{data, Escaped, binary && !plain.Safe(string(data))}
	}
	// JSON has base64 only for bytes that are not UTF-8. Short words and numbers are valid base64 by chance.
	mixed := strings.ContainsAny(inner, "+/=") || inner != strings.ToLower(inner) && inner != strings.ToUpper(inner)
	if data, err := base64.StdEncoding.Strict().DecodeString(inner); err == nil && !utf8.Valid(data) {
		if zeros := bytes.Contains(data, []byte{0, 0}); zeros || mixed {
			return Reading{data, Base64, zeros && strings.HasSuffix(inner, "=")}
		}
	}
	return Reading{}
}

// Show returns bytes for a message: quoted if they are text, and else as the console's lists show them.
func Show(data []byte) string {
	const most = 64
	start, more := data[:min(len(data), most)], ""
	if len(data) > most {
		more = "…"
	}
	if plain.Safe(string(data[:min(len(data), 4<<10)])) {
		return strconv.Quote(string(bytes.ToValidUTF8(start, nil))) + more
	}
	return fmt.Sprintf("hex % x%s", start, more)
}
