package jsontext

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// A decimal is an integer and a scale: 1250 with the scale 2 is 12.50. Both formats store the integer in two's
// complement, the most significant byte first.

// maxDigits limits a decimal and its scale, because their conversion takes more than linear time.
const maxDigits = 2000

// AppendDecimal appends a decimal as a number with all its digits.
func AppendDecimal(dst, unscaled []byte, scale int) ([]byte, error) {
	if len(unscaled) > maxDigits/2 || scale > maxDigits || scale < -maxDigits {
		return dst, fmt.Errorf("a decimal has more than %d digits", maxDigits)
	}
	digits := appendInteger(make([]byte, 0, 24), unscaled)
	if digits[0] == '-' {
		dst, digits = append(dst, '-'), digits[1:]
	}
	switch whole := len(digits) - scale; {
	case scale == 0:
		return append(dst, digits...), nil
	case scale < 0:
		return strconv.AppendInt(append(append(dst, digits...), 'e'), int64(-scale), 10), nil
	case whole > 0:
		return append(append(append(dst, digits[:whole]...), '.'), digits[whole:]...), nil
	default:
		return append(append(append(dst, "0."...), strings.Repeat("0", -whole)...), digits...), nil
	}
}

func appendInteger(dst, bytes []byte) []byte {
	negative := len(bytes) > 0 && bytes[0] >= 0x80
	if len(bytes) <= 8 {
		var n int64
		if negative {
			n = -1
		}
		for _, b := range bytes {
			n = n<<8 | int64(b)
		}
		return strconv.AppendInt(dst, n, 10)
	}
	n := new(big.Int).SetBytes(bytes)
	if negative {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(bytes))))
	}
	return append(dst, n.String()...)
}

// Decimal is a number as it was written: 12.50 has the scale 2.
type Decimal struct {
	Unscaled *big.Int
	Scale    int
}

// ParseDecimal reads a number of JSON without rounding.
func ParseDecimal(text string) (d Decimal, ok bool) {
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(text), "e")
	shift, err := strconv.ParseInt(exponent, 10, 16)
	if len(text) > maxDigits || hasExponent && (err != nil || shift > maxDigits || shift < -maxDigits) {
		return d, false
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	d.Unscaled, ok = new(big.Int).SetString(whole+fraction, 10)
	d.Scale = len(fraction) - int(shift)
	return d, ok && strings.Trim(fraction, "0123456789") == ""
}

// WithScale returns the same number with another scale. It returns false if that would round it.
func (d Decimal) WithScale(scale int) (_ Decimal, exact bool) {
	if scale > maxDigits {
		return d, false
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(scale-d.Scale, d.Scale-scale))), nil)
	if scale >= d.Scale {
		return Decimal{factor.Mul(factor, d.Unscaled), scale}, true
	}
	quotient, rest := new(big.Int).QuoRem(d.Unscaled, factor, new(big.Int))
	return Decimal{quotient, scale}, rest.Sign() == 0
}

// Digits returns the precision that the number needs.
func (d Decimal) Digits() int { return len(strings.TrimPrefix(d.Unscaled.String(), "-")) }

// Bytes returns the integer in the fewest bytes, but at least in size.
func (d Decimal) Bytes(size int) []byte {
	n, negative := new(big.Int).Set(d.Unscaled), d.Unscaled.Sign() < 0
	if negative {
		n.Not(n)
	}
	out := n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	for i := 0; negative && i < len(out); i++ {
		out[i] = ^out[i]
	}
	return out
}

// SameNumber reports whether two numbers of JSON are exactly equal, however they are written.
func SameNumber(a, b string) bool {
	if a == b {
		return true
	}
	x, okX := ParseDecimal(a)
	y, okY := ParseDecimal(b)
	if !okX || !okY {
		return false
	}
	x, exact := x.WithScale(y.Scale)
	return exact && x.Unscaled.Cmp(y.Unscaled) == 0
}
