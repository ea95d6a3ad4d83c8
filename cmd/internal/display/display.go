// Package display has the words and formats that vtopctl and the console share, so that both say the same.
package display

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Number formats an offset or count. An unknown value is a question mark, never 0 (I12).
func Number(n int64) string {
	if n == adminapi.Unknown {
		return "?"
	}
	return strconv.FormatInt(n, 10)
}

// Moment formats a time in UTC. The zero time is a dash.
func Moment(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// RangeName returns TOPIC/N.
func RangeName(topic string, n int32) string { return fmt.Sprintf("%s/%d", topic, n) }

// Size formats a byte count. An unknown value is a question mark.
func Size(n int64) string {
	if n < 0 {
		return "?"
	}
	return humanize.IBytes(uint64(n))
}

// Left formats the remaining time. It returns "" if that is unknown.
func Left(ms int64) string {
	if ms == adminapi.Unknown {
		return ""
	}
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String() + " left"
}

// Seconds formats milliseconds as a duration in seconds.
func Seconds(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// Counted returns "1 record" or "1,200 records".
func Counted(n int64, noun string) string {
	return humanize.Comma(n) + " " + phrase.Plural(n, noun, noun+"s")
}

// RecordCount formats a number of records, which may be only an upper limit.
func RecordCount(n int64, upperLimit bool) string {
	if upperLimit && n > 0 {
		return "<=" + Number(n)
	}
	return Number(n)
}

// BytesPerSecond formats a rate. An unknown one is a question mark.
func BytesPerSecond(rate float64) string {
	if rate < 0 {
		return "?"
	}
	return Size(int64(math.Round(rate))) + "/s"
}

// RecordsPerSecond is like BytesPerSecond.
func RecordsPerSecond(rate float64) string {
	switch {
	case rate < 0:
		return "?"
	case rate < 10:
		return humanize.Ftoa(math.Round(rate*10)/10) + "/s"
	}
	return fmt.Sprintf("%.0f/s", rate)
}

// UpperLimit reports whether a topic may have fewer records than it counts.
func UpperLimit(u *adminapi.Usage) bool { return u.Compacted || u.Gaps }

// TotalBytes is the size of one replica and of what only the store has. It is unknown if the former is.
func TotalBytes(u *adminapi.Usage) int64 {
	if u.Bytes < 0 {
		return adminapi.Unknown
	}
	return u.Bytes + u.TieredBytes
}

// UpTo marks a count above 0 as an upper limit, if it is one.
func UpTo(n int64, upperLimit bool) string {
	if upperLimit && n > 0 {
		return "up to "
	}
	return ""
}

// Unread says how many of some deleted records a group has not read.
func Unread(group string, n int64, upperLimit bool) string {
	return fmt.Sprintf("group %s has not read %s%d of them", plain.Text(group), UpTo(n, upperLimit), n)
}

// NothingFound describes a read without a match.
func NothingFound(p records.Progress) string {
	if p.Read == 0 {
		return "no records"
	}
	return "no match in " + Counted(p.Read-p.Unchecked, "record")
}

// SearchText describes the progress of a search. It is empty when nothing remains.
func SearchText(p records.Progress) string {
	if p.Remaining == 0 {
		return ""
	}
	return fmt.Sprintf("%d%%: %s read, %d found", 100*p.Passed/(p.Passed+p.Remaining), Counted(p.Read, "record"),
		p.Matched)
}
