package jq

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/itchyny/gojq"

	"github.com/vtop-log/vtop/internal/base/phrase"
)

// moment is a date, a time, or a time of the day. If its text has no offset, it is in UTC.
type moment struct {
	time.Time
	form     form
	hasClock bool
	// hasOffset is also true for UTC. zoneName is set only without it, as in "08:00 CET".
	hasOffset bool
	zoneName  string
}

type form uint8

const (
	sinceEpoch form = iota
	sinceMidnight
)

// looseTime matches times as SQL, Java and Go print them. Its groups are the date, the minutes, the seconds, a name of
// UTC, two parts of an offset, and the name of another zone.
var looseTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)?` +
	` ?([Zz]|UTC|GMT)?(?:([+-]\d\d):?(\d\d)?)?` +
	`(?: ?(\[(?:UTC|GMT|\w+/[\w/+-]+)\]|UTC|MSK|[A-Z]{2,3}T|[A-Z][a-z]+/[A-Z][\w/+-]+|[+-]\d+))?` +
	`(?: m=[+-][\d.]+)?)?$`)

func timeIn(v any) (_ moment, ok bool) {
	text, _ := v.(string)
	if len(text) < len(time.TimeOnly) || text[2] != ':' && text[4] != '-' {
		return moment{}, false
	} else if t, err := time.Parse(time.RFC3339, text); err == nil {
		return moment{Time: t, hasClock: true, hasOffset: true}, true
	} else if t, err := time.Parse(time.TimeOnly, text); err == nil {
		return moment{Time: t.AddDate(1970, 0, 0), form: sinceMidnight, hasClock: true}, true
	}
	m := looseTime.FindStringSubmatch(text)
	if m == nil {
		return moment{}, false
	}
	t, err := time.Parse(time.RFC3339,
		m[1]+"T"+cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00")+cmp.Or(m[5], "+00")+":"+cmp.Or(m[6], "00"))
	found := moment{Time: t, hasClock: err == nil && m[2] != "", hasOffset: m[4]+m[5] != ""}
	if !found.hasOffset {
		found.zoneName = m[7]
	}
	return found, err == nil
}

// compare ignores the zone of m if other is a literal without one.
func (m moment) compare(other moment, toLiteral bool) (sign int, ok bool) {
	if _, offset := m.Zone(); toLiteral && !other.hasOffset && other.zoneName == "" {
		return m.Add(time.Duration(offset) * time.Second).Compare(other.Time), true
	}
	return m.Compare(other.Time), m.zoneName == other.zoneName
}

var leadingDate = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[T ]|$)`)

// compareText orders a text that only begins like a time, such as a line of a log or MySQL's date of zeros.
func compareText(v any, m moment) (sign int, ok bool) {
	text, _ := v.(string)
	const layout = "2006-01-02T15:04:05.999999999"
	return strings.Compare(leadingDate.ReplaceAllString(text, "${1}T"), m.UTC().Format(layout)),
		leadingDate.MatchString(text)
}

// inUnits gives the numbers that a filter can use instead.
func (m moment) inUnits() string {
	text := fmt.Sprintf("%d milliseconds or %d microseconds", m.UnixMilli(), m.UnixMicro())
	if m.form == sinceEpoch && m.Unix()%secondsPerDay == 0 {
		text = fmt.Sprintf("%s, %s", phrase.Counted(m.Unix()/secondsPerDay, "day"), text)
	}
	return text
}

const secondsPerDay = 24 * 60 * 60

// units are those in which Debezium and Kafka Connect count from 1970.
var units = []time.Duration{secondsPerDay * time.Second,
	time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}

func (m moment) isInAnyUnit(number any) bool {
	total := big.NewInt(m.Unix())
	total.Mul(total, big.NewInt(int64(time.Second))).Add(total, big.NewInt(int64(m.Nanosecond())))
	return slices.ContainsFunc(units, func(unit time.Duration) bool {
		count, rest := new(big.Int).QuoRem(total, big.NewInt(int64(unit)), new(big.Int))
		return rest.Sign() == 0 && gojq.Compare(count, number) == 0
	})
}
