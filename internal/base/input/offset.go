package input

import (
	"fmt"
	"strconv"
	"time"
)

// This file recognizes times that were typed where a number means an offset.

// LooksLikeTime reports whether a number that was given as an offset is also a Unix time of recent years or a date
// without separators, and returns that time. The caller should refuse such an offset unless a range has reached it.
func LooksLikeTime(n int64, now time.Time) (time.Time, bool) {
	if at := unixTime(n).UTC(); at.Year() >= 2010 && at.Before(now.AddDate(5, 0, 0)) {
		return at, true
	}
	digits := strconv.FormatInt(n, 10)
	if at, ok := compactDate(digits, now); ok || len(digits) < 7 {
		return at, ok
	}
	return compactDate("0"+digits, now) // 01122026 has lost its zero; too many shorter numbers would match this way
}

// TextLooksLikeTime is LooksLikeTime for an offset as it was typed, so that it also recognizes 011226.
func TextLooksLikeTime(text string, now time.Time) (time.Time, bool) {
	n, err := Int(text)
	if err != nil {
		return time.Time{}, false
	}
	if at, ok := LooksLikeTime(n, now); ok {
		return at, true
	}
	return compactDate(ungroup.Replace(normalize(text)), now)
}

// TimeAdvice says how to write the time that LooksLikeTime has found in n.
func TimeAdvice(n int64, at time.Time) string {
	if at.Equal(unixTime(n)) {
		return fmt.Sprintf("for the time %s, write @%d", at.Format(time.RFC3339), n)
	}
	return "for a date, write " + at.Format(time.RFC3339)
}

// dateLayouts has the most likely order first.
var dateLayouts = []string{"20060102", "02012006", "01022006", "20060201", "060102", "020106", "010206", "200601"}

// compactDate reads a date without separators in UTC. Hours, minutes, seconds and milliseconds may follow it.
func compactDate(digits string, now time.Time) (time.Time, bool) {
	if len(digits) == len("20060102150405000") {
		digits = digits[:len(digits)-3]
	}
	for _, date := range dateLayouts {
		first, last, clocks := 1970, 2099, []string{"", "15", "1504", "150405"}
		if len(date) == 6 { // many numbers fit these layouts, so only recent years count
			first, last = now.Year()-5, now.Year()+1
		}
		if date == "200601" {
			clocks = clocks[:1]
		}
		for _, clock := range clocks {
			at, err := time.Parse(date+clock, digits)
			if err == nil && len(digits) == len(date+clock) && at.Year() >= first && at.Year() <= last {
				return at, true
			}
		}
	}
	return time.Time{}, false
}
