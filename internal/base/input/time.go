package input

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

const day = 24 * time.Hour

var timeUnits = map[string]time.Duration{}

func init() {
	for unit, names := range map[time.Duration]string{
		time.Nanosecond:  "ns nanosecond nanoseconds",
		time.Microsecond: "us µs μs microsecond microseconds",
		time.Millisecond: "ms msec millis millisecond milliseconds",
		time.Second:      "s sec secs second seconds",
		time.Minute:      "m min mins minute minutes",
		time.Hour:        "h hr hrs hour hours",
		day:              "d day days",
		7 * day:          "w wk week weeks",
	} {
		for name := range strings.FieldsSeq(names) {
			timeUnits[name] = unit
		}
	}
}

var (
	// isoDuration matches the form of ISO 8601 that Kafka's tools take, such as P7D or PT1H30M.
	isoDuration  = regexp.MustCompile(`^p((?:[\d.]+[wd])*)(?:t((?:[\d.]+[hms])+))?$`)
	calendarUnit = regexp.MustCompile(`^(mo|mon|months?|y|yrs?|years?)$`)

	errDuration = errors.New("want a form like 500ms, 10s, 2m, 1h30m or 7d")
)

// Duration reads a length of time: 500ms, 1h30m, 1.5h, 7d, 2w, "7 days" or PT1H. A day has 24 hours. It may be
// negative. Only 0 needs no unit.
func Duration(text string) (time.Duration, error) {
	d, err := duration(normalize(text))
	if err != nil {
		return 0, fmt.Errorf("duration %q: %w", text, err)
	}
	return d, nil
}

func duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	sign, rest := cutSign(text)
	if m := isoDuration.FindStringSubmatch(strings.ToLower(rest)); m != nil {
		rest = m[1] + m[2]
	}
	if rest == "" || len(rest) > maxValue {
		return 0, errDuration
	}
	sum := new(big.Rat)
	for terms := 0; rest != ""; terms++ {
		digits, after := cutNumber(rest)
		rest = strings.TrimLeftFunc(after, unicode.IsLetter)
		n, err := decimal(digits)
		if errors.Is(err, errComma) {
			return 0, err
		} else if err != nil {
			return 0, errDuration
		}
		unit, err := timeUnit(after[:len(after)-len(rest)], terms == 0 && rest == "")
		if err != nil {
			return 0, err
		}
		sum.Add(sum, n.Mul(n, new(big.Rat).SetInt64(int64(unit))))
		rest = strings.TrimPrefix(rest, ", ")
	}
	if sign == "-" {
		sum.Neg(sum)
	}
	n, fits := truncate(sum)
	if !fits {
		return 0, errors.New("want less than 292 years")
	}
	return time.Duration(n), nil
}

// timeUnit looks up a unit. If it is alone, no other unit in the duration shows what M means.
func timeUnit(name string, alone bool) (time.Duration, error) {
	unit, known := timeUnits[strings.ToLower(name)]
	switch {
	case name == "M" && alone:
		return 0, errors.New("the unit M may mean minutes or months: write m for minutes, or days, as in 30d")
	case known:
		return unit, nil
	case name == "" && alone:
		return 0, fmt.Errorf("the unit is missing: %w", errDuration)
	case calendarUnit.MatchString(strings.ToLower(name)):
		return 0, errors.New("months and years differ in length: write days, as in 30d or 365d")
	}
	return 0, errDuration
}

// TimeForms lists the forms of a time, for help texts and errors.
const TimeForms = "a time with its zone such as 2026-02-14T08:00:00Z, milliseconds since 1970 such as " +
	"@1771056000000, or how long ago, such as -1h or -7d"

// ErrNoTime is wrapped by the error of Time if the text does not resemble a time.
var ErrNoTime = errors.New("want " + TimeForms)

var timestamp = regexp.MustCompile(
	`^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)?)? ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?(?: UTC)?$`)

// Time reads a point in time:
//
//   - a date and time with a zone: 2026-02-14T08:00:00Z, "2026-02-14 09:00 +0100" or "2026-02-14 UTC"
//   - @ and a Unix time in seconds or milliseconds, as in rpk
//   - "now", or a duration before now: -1h or "7 days ago"
//
// It refuses a time without a zone, because the operator, this machine and the nodes may each be in another one.
func Time(text string, now time.Time) (time.Time, error) {
	at, err := pointInTime(normalize(text), now)
	if err == nil && at.UnixMilli() < 0 {
		err = errors.New("it is before 1970")
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("time %q: %w", text, err)
	}
	return at.UTC(), nil
}

func pointInTime(text string, now time.Time) (time.Time, error) {
	if strings.EqualFold(text, "now") {
		return now, nil
	}
	if m := timestamp.FindStringSubmatch(strings.ToUpper(strings.TrimPrefix(text, "@"))); m != nil {
		return calendarTime(m[1], m[2], m[3], m[4])
	}
	if digits, ok := strings.CutPrefix(text, "@"); ok {
		if n, err := strconv.ParseUint(digits, 10, 63); err == nil {
			return unixTime(int64(n)), nil
		}
		text = digits
	}
	length, ago := strings.CutSuffix(text, " ago")
	if !ago {
		length, ago = strings.CutPrefix(strings.TrimPrefix(text, "now"), "-")
	}
	d, err := duration(length)
	switch {
	case errors.Is(err, errDuration) || strings.ContainsAny(length, "+-") || err != nil && !ago:
		return time.Time{}, ErrNoTime
	case err == nil && !ago:
		return time.Time{}, fmt.Errorf("write -%s for that long ago: %w", length, ErrNoTime)
	}
	return now.Add(-d), err
}

func calendarTime(date, minutes, seconds, zone string) (time.Time, error) {
	local := date + "T" + minutes + seconds + "00:00:00"[len(minutes)+min(len(seconds), 3):]
	switch {
	case zone == "":
		return time.Time{}, fmt.Errorf("want the time with its zone, such as %sZ for UTC or %[1]s+01:00", local)
	case unicode.IsLetter(rune(zone[0])):
		zone = "Z"
	default:
		zone = zone[:3] + ":" + (strings.TrimPrefix(zone[3:], ":") + "00")[:2]
	}
	at, err := time.Parse(time.RFC3339, local+zone)
	if err != nil {
		return at, errors.New("no such date or time: want YEAR-MONTH-DAY, as in 2026-02-14T08:00:00Z")
	}
	return at, nil
}

// unixTime reads n as seconds, milliseconds, microseconds or nanoseconds. For times from 1973 on, its size shows which.
func unixTime(n int64) time.Time {
	switch {
	case n < 1e11:
		return time.Unix(n, 0)
	case n < 1e14:
		return time.UnixMilli(n)
	case n < 1e17:
		return time.UnixMicro(n)
	}
	return time.Unix(0, n)
}
