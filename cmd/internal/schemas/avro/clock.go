package avro

import (
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// clock is a logical type for dates and times: a number of units since 1970, or since midnight.
type clock struct {
	kind kind
	unit time.Duration
	// layout has a fixed width, so that texts sort as their times do. zone follows it.
	layout, zone string
}

const (
	day       = 24 * time.Hour
	dateTime  = "2006-01-02T15:04:05"
	millis    = ".000"
	micros    = ".000000"
	nanos     = ".000000000"
	year0     = -62167219200 // in seconds
	year10000 = 253402300800
)

var clocks = map[string]*clock{
	"date":                   {kindInt, day, time.DateOnly, ""},
	"time-millis":            {kindInt, time.Millisecond, time.TimeOnly + millis, ""},
	"time-micros":            {kindLong, time.Microsecond, time.TimeOnly + micros, ""},
	"timestamp-millis":       {kindLong, time.Millisecond, dateTime + millis, "Z"},
	"timestamp-micros":       {kindLong, time.Microsecond, dateTime + micros, "Z"},
	"timestamp-nanos":        {kindLong, time.Nanosecond, dateTime + nanos, "Z"},
	"local-timestamp-millis": {kindLong, time.Millisecond, dateTime + millis, ""},
	"local-timestamp-micros": {kindLong, time.Microsecond, dateTime + micros, ""},
	"local-timestamp-nanos":  {kindLong, time.Nanosecond, dateTime + nanos, ""},
}

func (c *clock) timeOfDay() bool { return strings.HasPrefix(c.layout, time.TimeOnly) }

// append leaves n a number if the layout can't show it.
func (c *clock) append(dst []byte, n int64) []byte {
	var seconds, nanoseconds int64
	if c.unit == day {
		seconds = n * int64(day/time.Second) // n has 32 bits
	} else {
		perSecond := int64(time.Second / c.unit)
		seconds, nanoseconds = n/perSecond, n%perSecond*int64(c.unit)
	}
	if seconds <= year0 || seconds >= year10000 || c.timeOfDay() && (n < 0 || seconds >= int64(day/time.Second)) {
		return strconv.AppendInt(dst, n, 10)
	}
	dst = time.Unix(seconds, nanoseconds).UTC().AppendFormat(append(dst, '"'), c.layout)
	return append(append(dst, c.zone...), '"')
}

// parse accepts any number of decimals and any zone, but does not round.
func (c *clock) parse(text string) (n int64, ok bool) {
	layout, _, _ := strings.Cut(c.layout, ".")
	if c.zone != "" {
		layout = time.RFC3339
	}
	t, err := time.Parse(layout, strings.Replace(text, " ", "T", 1))
	if c.timeOfDay() {
		t = t.AddDate(1970, 0, 0)
	}
	total := big.NewInt(t.Unix())
	total.Mul(total, big.NewInt(int64(time.Second))).Add(total, big.NewInt(int64(t.Nanosecond())))
	units, rest := total.QuoRem(total, big.NewInt(int64(c.unit)), new(big.Int))
	n = units.Int64()
	return n, err == nil && rest.Sign() == 0 && units.IsInt64() && (c.kind == kindLong || fits32(n))
}

func fits32(n int64) bool { return n >= math.MinInt32 && n <= math.MaxInt32 }

func (c *clock) example() string {
	return strconv.Quote(time.Date(2026, 2, 14, 8, 0, 0, 0, time.UTC).Format(c.layout) + c.zone)
}
