// Package jsontext has the JSON forms and the limits that the formats of schemas share.
package jsontext

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The limits of one decoded key or value. A few bytes can stand for far more, and a schema can refer to itself.
const (
	MaxBytes = 16 << 20
	MaxDepth = 1000
)

// The errors at those limits.
var (
	ErrTooLarge = fmt.Errorf("its decoded form is larger than %d MiB", MaxBytes>>20)
	ErrTooDeep  = fmt.Errorf("it is nested more than %d levels deep", MaxDepth)
)

// AppendString appends a text in quotes. It escapes only what JSON requires.
func AppendString(dst, text []byte) ([]byte, error) {
	if !utf8.Valid(text) {
		return dst, errors.New("a string is not UTF-8")
	}
	dst = append(dst, '"')
	start := 0
	for i, c := range text {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		dst, start = append(dst, text[start:i]...), i+1
		if short := strings.IndexByte("\"\\\n\r\t", c); short >= 0 {
			dst = append(dst, '\\', `"\nrt`[short])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', '0'+c>>4, "0123456789abcdef"[c&15])
		}
		if len(dst) > MaxBytes {
			return dst, ErrTooLarge
		}
	}
	if len(dst)+len(text)-start > MaxBytes {
		return dst, ErrTooLarge
	}
	return append(append(dst, text[start:]...), '"'), nil
}

// Quote returns a name of a schema in quotes.
func Quote(name string) []byte {
	quoted, _ := AppendString(nil, bytes.ToValidUTF8([]byte(name), []byte("\ufffd"))) // a schema is below MaxBytes
	return quoted
}

// AppendBytes appends binary data as a string of base64.
func AppendBytes(dst, data []byte) ([]byte, error) {
	if len(dst)+base64.StdEncoding.EncodedLen(len(data)) > MaxBytes {
		return dst, ErrTooLarge
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), data), '"'), nil
}

// AppendFloat appends the shortest number that stands for a float of 32 or 64 bits. Those that JSON lacks are strings.
func AppendFloat(dst []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

// Parse reads one document into the types of encoding/json, with json.Number. It refuses what that package would change
// silently: a repeated name, and bytes or escapes that are not characters.
func Parse(text []byte) (document any, _ error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("it is larger than %d MiB", MaxBytes>>20)
	} else if !utf8.Valid(text) {
		return nil, errors.New("it is not UTF-8, so it is not JSON")
	} else if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	p := parser{Decoder: json.NewDecoder(bytes.NewReader(text))}
	p.UseNumber()
	document, err := p.value(0)
	if p.replaced > 0 &&
		p.replaced > bytes.Count(text, []byte("\ufffd"))+bytes.Count(bytes.ToLower(text), []byte(`\ufffd`)) {
		return nil, errors.New("it has an escape that is not a character")
	}
	return document, err
}

// parser reads valid JSON, so its tokens can't fail.
type parser struct {
	*json.Decoder
	// replaced counts U+FFFD in strings.
	replaced int
}

func (p *parser) token() json.Token {
	token, _ := p.Token()
	if text, ok := token.(string); ok {
		p.replaced += strings.Count(text, "\ufffd")
	}
	return token
}

func (p *parser) value(depth int) (_ any, err error) {
	if depth > MaxDepth {
		return nil, ErrTooDeep
	}
	switch token := p.token(); token {
	case json.Delim('['):
		items := []any{}
		for p.More() {
			item, err := p.value(depth + 1)
			if err != nil {
				return nil, err
			}
			items = append(items, item)
		}
		p.token()
		return items, nil
	case json.Delim('{'):
		fields := map[string]any{}
		for p.More() {
			name, _ := p.token().(string)
			if _, repeated := fields[name]; repeated {
				return nil, fmt.Errorf("it has the field %.80q twice", name)
			} else if fields[name], err = p.value(depth + 1); err != nil {
				return nil, err
			}
		}
		p.token()
		return fields, nil
	default:
		return token, nil
	}
}
