package jq

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/itchyny/gojq"
)

// Debezium and Kafka Connect write the digits of a decimal as an integer in base64. If the column has no fixed scale,
// they put that into an object with the scale. Otherwise only the schema has it.

const decimalAdvice = "; if it is a decimal of Debezium, set decimal.handling.mode to double there"

// maxDecimal limits the text, because its conversion takes more than linear time.
const maxDecimal = 1000

func unscaled(v any) (_ *big.Int, ok bool) {
	text, _ := v.(string)
	if len(text) == 0 || len(text) > maxDecimal || len(text)%4 != 0 {
		return nil, false
	}
	data, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil || len(data) == 0 {
		return nil, false
	}
	n := new(big.Int).SetBytes(data)
	if data[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	return n, true
}

func isDecimal(o map[string]any) bool {
	return len(o) == 2 && isNumber(o["scale"]) && gojq.TypeOf(o["value"]) == "string"
}

// asDecimal returns the number that an object stands for, and any other value as it is. It does not guess for a value
// such as "1234", which is both a number and base64.
func asDecimal(v any) any {
	o, _ := v.(map[string]any)
	if !isDecimal(o) || decimalText.MatchString(fmt.Sprint(o["value"])) {
		return v
	}
	scale, err := strconv.ParseInt(fmt.Sprint(o["scale"]), 10, 16)
	if n, ok := unscaled(o["value"]); ok && err == nil && scale == 0 {
		return n
	} else if ok && err == nil {
		return json.Number(fmt.Sprintf("%de%d", n, -scale))
	}
	return v
}

// hasDigitsOf reports whether a text would be a number, with the right scale.
func hasDigitsOf(text, number any) bool {
	n, ok := unscaled(text)
	return ok && digitsOf(n) == digitsOf(number)
}

// digitsOf returns the sign and the significant digits of a number.
func digitsOf(number any) string {
	unsigned, negative := strings.CutPrefix(fmt.Sprint(number), "-")
	mantissa, _, _ := strings.Cut(strings.ToLower(unsigned), "e")
	digits := strings.Trim(strings.Replace(mantissa, ".", "", 1), "0")
	if negative {
		return "-" + digits
	}
	return digits
}

// equalsNumber fails for a value that may be that number in the form of Debezium.
func equalsNumber(v, number any) (bool, error) {
	text, _ := v.(string)
	if o, _ := v.(map[string]any); isDecimal(o) && !isNumber(asDecimal(o)) &&
		(hasDigitsOf(o["value"], number) || digitsOf(o["value"]) == digitsOf(number)) {
		return false, mismatch(v, "a number", "")
	} else if hasDigitsOf(text, number) {
		return false, mismatch(v, "a number", decimalAdvice)
	}
	return gojq.Compare(asDecimal(v), number) == 0, nil
}

// decimalText matches a text that spells a number. The exponent is short, because exact arithmetic writes it out.
var decimalText = regexp.MustCompile(`^[-+]?\d+(\.\d+)?([eE][-+]?\d{1,3})?$`)

// compareSpelled compares a number with a text that spells one, on either side. ok is false for all other pairs.
func compareSpelled(a, b any) (sign int, ok bool) {
	sign = 1
	if _, isText := b.(string); isText {
		a, b, sign = b, a, -1
	}
	text, isText := a.(string)
	if !isText || !isNumber(asDecimal(b)) || len(text) > maxDecimal || !decimalText.MatchString(text) {
		return 0, false
	}
	return sign * compareExactly(json.Number(text), asDecimal(b)), true
}

// compareExactly takes two numbers.
func compareExactly(a, b any) int {
	x, okX := new(big.Rat).SetString(fmt.Sprint(a))
	y, okY := new(big.Rat).SetString(fmt.Sprint(b))
	if !okX || !okY { // such as an infinity
		return gojq.Compare(a, b)
	}
	return x.Cmp(y)
}

// equalDecimals is exact, and false unless both are numbers or objects of Debezium.
func equalDecimals(a, b any) bool {
	a, b = asDecimal(a), asDecimal(b)
	return isNumber(a) && isNumber(b) && compareExactly(a, b) == 0
}

// word matches a text such as "None", which is base64 only by chance.
var word = regexp.MustCompile(`^([A-Z]?[a-z]+|[A-Z]+)$`)

// textAndNumber explains why a text has no order among numbers.
func textAndNumber(v any) error {
	text, _ := v.(string)
	if _, ok := unscaled(text); ok && !word.MatchString(text) {
		return mismatch(v, "a number", decimalAdvice)
	}
	return errors.New(describe(v) + " is compared with a number")
}
