package avro

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// scalar converts a value that is no container. It rounds only floats.
func (n *node) scalar(v any) (_ any, ok bool) {
	switch v := v.(type) {
	case nil:
		return nil, n.kind == kindNull
	case bool:
		return v, n.kind == kindBoolean
	case json.Number:
		return n.number(string(v))
	case string:
		return n.fromText(v)
	}
	return nil, false
}

func (n *node) number(text string) (_ any, ok bool) {
	switch {
	case n.precision > 0:
		return n.decimal(text)
	case n.kind == kindInt, n.kind == kindLong:
		i, err := strconv.ParseInt(text, 10, 64)
		return i, err == nil && (n.kind == kindLong || fits32(i))
	case n.kind == kindFloat:
		f, err := strconv.ParseFloat(text, 32)
		return float32(f), err == nil
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil && n.kind == kindDouble
}

func (n *node) decimal(text string) (_ []byte, ok bool) {
	d, ok := jsontext.ParseDecimal(text)
	if ok {
		d, ok = d.WithScale(n.scale)
	}
	if !ok || d.Digits() > n.precision {
		return nil, false
	}
	return d.Bytes(n.size), true
}

var specialFloats = map[string]float64{"NaN": math.NaN(), "Infinity": math.Inf(1), "-Infinity": math.Inf(-1)}

func (n *node) fromText(text string) (_ any, ok bool) {
	switch {
	case n.clock != nil:
		return n.clock.parse(text)
	case n.precision > 0: // in quotes, its digits survive tools that know only floats
		return n.decimal(text)
	case n.uuid:
		data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		return data, err == nil && len(data) == uuidBytes
	case n.kind == kindBytes, n.kind == kindFixed:
		data, err := base64.StdEncoding.Strict().DecodeString(text)
		return data, err == nil && (n.kind == kindBytes || len(data) == n.size)
	case n.kind == kindEnum:
		return text, slices.ContainsFunc(n.members, func(m member) bool { return m.name == text })
	case n.kind == kindFloat, n.kind == kindDouble:
		f, special := specialFloats[text]
		return f, special
	}
	return text, n.kind == kindString
}

// description says what a document must have for the type.
func (n *node) description() string {
	switch {
	case n.clock != nil:
		return "a time such as " + n.clock.example()
	case n.precision > 0:
		return fmt.Sprintf("a decimal of up to %s, %d of them after the point", phrase.Counted(n.precision, "digit"),
			n.scale)
	case n.uuid:
		return "a UUID"
	case n.kind == kindFixed:
		return fmt.Sprintf("%s in base64", phrase.Counted(n.size, "byte"))
	case n.kind == kindEnum:
		return "one of " + phrase.UpTo(shownNames, n.memberNames())
	case n.kind == kindRecord:
		return "an object with the fields of " + n.name
	}
	return descriptions[n.kind]
}

var descriptions = map[kind]string{kindNull: "null", kindBoolean: "true or false", kindInt: "an integer of 32 bits",
	kindLong: "an integer of 64 bits", kindFloat: "a float", kindDouble: "a double", kindString: "a string",
	kindBytes: "bytes in base64", kindArray: "an array", kindMap: "an object"}

// keepsDigits is false for a float that would be shown as another number.
func keepsDigits(converted any, number json.Number) bool {
	var shown []byte
	switch f := converted.(type) {
	case float32:
		shown = jsontext.AppendFloat(nil, float64(f), 32)
	case float64:
		shown = jsontext.AppendFloat(nil, f, 64)
	default:
		return true
	}
	return jsontext.SameNumber(string(number), string(shown))
}
