package input

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/dustin/go-humanize"
)

// maxValue limits the length of a number with its unit, and so the time to parse it.
const maxValue = 256

// normalize cleans a number with its unit. It replaces the typographic forms of the space and the minus sign.
func normalize(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case r == '−' || r == '–':
			return '-'
		}
		return r
	}, Clean(text))
}

var (
	plainNumber = regexp.MustCompile(`^(\d+(_\d+)*\.?\d*|\.\d+)$`)
	// grouped matches a number with separators between its thousands: 1,000 or 1 000 000.5 or 1'000.
	grouped = regexp.MustCompile(`^[1-9]\d{0,2}((,\d{3})+|( \d{3})+|('\d{3})+)(\.\d+)?$`)
	ungroup = strings.NewReplacer(",", "", " ", "", "'", "", "_", "")

	errNoNumber = errors.New("not a number")
	errComma    = errors.New("the comma is ambiguous: write a decimal point, as in 1.5, or leave the comma out")
)

// decimal reads a number without a sign, exactly.
func decimal(digits string) (*big.Rat, error) {
	if len(digits) <= maxValue && (plainNumber.MatchString(digits) || grouped.MatchString(digits)) {
		if n, ok := new(big.Rat).SetString(ungroup.Replace(digits)); ok {
			return n, nil
		}
	}
	if strings.Contains(digits, ",") {
		return nil, errComma
	}
	return nil, errNoNumber
}

// truncate returns the integer part of n, and whether it fits.
func truncate(n *big.Rat) (int64, bool) {
	i := new(big.Int).Quo(n.Num(), n.Denom())
	return i.Int64(), i.IsInt64()
}

// Int reads an integer, such as 10000, 10,000, 10_000 or 0x2710. A leading zero does not make it octal.
func Int(text string) (int64, error) {
	value := normalize(text)
	sign, digits := cutSign(value)
	if plainNumber.MatchString(digits) || grouped.MatchString(digits) {
		value = sign + ungroup.Replace(digits)
	}
	base := 10
	if len(digits) > 2 && digits[0] == '0' && unicode.IsLetter(rune(digits[1])) {
		base = 0
	}
	n, err := strconv.ParseInt(value, base, 64)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, fmt.Errorf("number %q is too large", text)
	case err != nil:
		return 0, fmt.Errorf("%q: want an integer, such as 12 or 10000", text)
	}
	return n, nil
}

// cutSign splits a leading sign from text. The sign is "-" or empty.
func cutSign(text string) (sign, rest string) {
	if rest, ok := strings.CutPrefix(text, "-"); ok {
		return "-", rest
	}
	return "", strings.TrimPrefix(text, "+")
}

// cutNumber splits text into the number at its start and the rest.
func cutNumber(text string) (digits, rest string) {
	rest = strings.TrimLeft(text, "0123456789.,_' ")
	return strings.TrimSpace(text[:len(text)-len(rest)]), rest
}

// Size reads a number of bytes: 4096, 512MiB, 1.5 GB or 2g. MB and M are a million bytes; MiB and Mi are 1024 × 1024.
func Size(text string) (int64, error) {
	n, err := byteCount(normalize(text), "512MiB or 2GB")
	if err != nil {
		return 0, fmt.Errorf("size %q: %w", text, err)
	}
	return n, nil
}

var (
	perSecond = regexp.MustCompile(`(?i)( ?/ ?(s|sec|second)| per second)$`)
	// bitsPerSecond matches the speed of a link as ethtool prints it: 1000Mb/s.
	bitsPerSecond = regexp.MustCompile(`[KMGT]b ?/ ?s$`)
	bitsUnit      = regexp.MustCompile(`((?i:bits?)|b(?i:ps))$`)
)

// Rate reads bytes per second: a size, with or without "/s".
func Rate(text string) (int64, error) {
	size := perSecond.ReplaceAllString(normalize(text), "")
	if strings.HasSuffix(size, "Bps") {
		size = strings.TrimSuffix(size, "ps")
	} else if bitsPerSecond.MatchString(normalize(text)) {
		size += "it"
	}
	n, err := byteCount(size, "50MB/s or 50MiB/s, in bytes per second")
	if err != nil {
		return 0, fmt.Errorf("rate %q: %w", text, err)
	}
	return n, nil
}

func byteCount(text, examples string) (int64, error) {
	if bitsUnit.MatchString(text) {
		return 0, fmt.Errorf("the unit counts bits: divide by 8, and write a form like %s", examples)
	}
	digits, unit := cutNumber(strings.TrimPrefix(text, "+"))
	if unit = strings.ToLower(unit); unit == "byte" || unit == "bytes" {
		unit = "b"
	}
	n, err := decimal(digits)
	if errors.Is(err, errComma) {
		return 0, err
	}
	factor, unknown := humanize.ParseBytes("1 " + unit)
	if err != nil || unknown != nil {
		return 0, fmt.Errorf("want a form like %s", examples)
	}
	if _, fraction, _ := strings.Cut(digits, "."); factor == 1 && (!n.IsInt() || len(fraction) == 3) {
		return 0, fmt.Errorf("bytes have no fractions: leave the point out, or add a unit, as in %s", examples)
	}
	bytes, fits := truncate(n.Mul(n, new(big.Rat).SetUint64(factor)))
	if !fits {
		return 0, errors.New("want less than 8 EiB")
	}
	return bytes, nil
}

// FormatSize returns a text that Size reads as exactly the same number.
func FormatSize[T Bytes](size T) string {
	bytes := int64(size)
	text := humanize.IBytes(uint64(bytes))
	if n, err := Size(text); err != nil || n != bytes {
		return strconv.FormatInt(bytes, 10)
	}
	return text
}
