package textsearch

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"unicode"
	"unicode/utf8"
)

// Readable returns JSON as people read it: with ü in the place of \u00fc. The result means the same, and Text finds
// each part of it in the original. Quotes, backslashes and all that can't be seen stay escaped.
//
// If isCut is set, data is only the start of a document. Data that is not JSON is returned as it is.
func Readable(data []byte, isCut bool) []byte {
	if bytes.IndexByte(data, '\\') < 0 || !isJSON(data, isCut) {
		return data
	}
	return appendReadable(make([]byte, 0, len(data)), data)
}

func appendReadable(out, data []byte) []byte {
	for {
		i := bytes.IndexByte(data, '\\')
		if i < 0 || i == len(data)-1 {
			return append(out, data...)
		}
		out, data = append(out, data[:i]...), data[i:]
		if c, n := codePoint(data); n > 0 && isVisible(c) && c != '"' && c != '\\' {
			out, data = utf8.AppendRune(out, c), data[n:]
		} else if data[1] == '/' {
			out, data = append(out, '/'), data[2:]
		} else {
			out, data = append(out, data[:2]...), data[2:]
		}
	}
}

func isJSON(data []byte, isCut bool) bool {
	if !isCut {
		return json.Valid(data)
	}
	return errors.Is(json.NewDecoder(bytes.NewReader(data)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF) ||
		json.Valid(data)
}

// isVisible also excludes the letters, marks and symbols that fonts draw as nothing.
func isVisible(c rune) bool {
	const blankBraille = 0x2800
	return strconv.IsPrint(c) && c != blankBraille &&
		!unicode.In(c, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}
