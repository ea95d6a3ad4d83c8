package records

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/internal/base/input"
)

// LineSpan is the lines of an input from First to Last. They count from 1.
type LineSpan struct{ First, Last int64 }

// Lines is a set of lines. Its spans are in order, and have gaps between them.
type Lines []LineSpan

// AllLines returns the lines of any input.
func AllLines() Lines { return Lines{{1, endless}} }

// ParseLines reads a list such as 3,5-9,12-, as cut(1) does.
func ParseLines(text string) (set Lines, _ error) {
	var spans []LineSpan
	for _, part := range input.Words(text) {
		first, last, isSpan := strings.Cut(part, "-")
		if !isSpan {
			last = first
		}
		from, fromErr := strconv.ParseInt(cmp.Or(first, "1"), 10, 63)
		to, toErr := strconv.ParseInt(cmp.Or(last, strconv.FormatInt(endless, 10)), 10, 64)
		// A leading zero is likely to follow a separator of thousands, as in 1,001.
		if fromErr != nil || toErr != nil || from < 1 || to < from || part == "-" || part[0] == '0' {
			return nil, fmt.Errorf("%.40q is not a line from 1, FIRST-LAST or FIRST-: want a list such as 3,5-9,12-", part)
		}
		spans = append(spans, LineSpan{from, to})
	}
	if len(spans) == 0 {
		return nil, errors.New("the list is empty: want one such as 3,5-9,12-")
	}
	slices.SortFunc(spans, func(a, b LineSpan) int { return cmp.Compare(a.First, b.First) })
	for _, sp := range spans {
		set.add(sp)
	}
	return set, nil
}

// add takes a span that does not begin before the last one.
func (l *Lines) add(sp LineSpan) {
	if n := len(*l); n > 0 && sp.First-1 <= (*l)[n-1].Last {
		(*l)[n-1].Last = max((*l)[n-1].Last, sp.Last)
	} else {
		*l = append(*l, sp)
	}
}

// Without returns the lines that are not in other.
func (l Lines) Without(other Lines) (rest Lines) {
	for _, sp := range l {
		for ; len(other) > 0 && other[0].Last < sp.Last; other = other[1:] {
			if other[0].First > sp.First {
				rest.add(LineSpan{sp.First, other[0].First - 1})
			}
			sp.First = max(sp.First, other[0].Last+1)
		}
		if len(other) > 0 {
			sp.Last = min(sp.Last, other[0].First-1)
		}
		if sp.First <= sp.Last {
			rest.add(sp)
		}
	}
	return rest
}

// String returns what ParseLines reads.
func (l Lines) String() string {
	parts := make([]string, len(l))
	for i, sp := range l {
		switch sp.Last {
		case sp.First:
			parts[i] = fmt.Sprint(sp.First)
		case endless:
			parts[i] = fmt.Sprintf("%d-", sp.First)
		default:
			parts[i] = fmt.Sprintf("%d-%d", sp.First, sp.Last)
		}
	}
	return strings.Join(parts, ",")
}

// MarshalText implements encoding.TextMarshaler.
func (l Lines) MarshalText() ([]byte, error) { return []byte(l.String()), nil }
