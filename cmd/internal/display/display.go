// Package display has the words and formats that vtopctl and the console share, so that both say the same.
package display

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/plain"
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

// RecordCount formats a number of records, which is an upper limit in a compacted topic.
func RecordCount(n int64, compacted bool) string {
	if compacted && n > 0 {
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

// OrUnknown returns u, or unknown values if it is nil.
func OrUnknown(u *adminapi.Usage) *adminapi.Usage {
	const unknown = adminapi.Unknown
	return cmp.Or(u, &adminapi.Usage{Size: adminapi.Size{Bytes: unknown, DiskBytes: unknown, Records: unknown},
		Rates: adminapi.Rates{ProducedRecords: unknown, ProducedBytes: unknown, FetchedBytes: unknown}})
}

// Counted returns "1 record" or "1,200 records".
func Counted(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return humanize.Comma(n) + " " + noun + "s"
}

// Seconds formats milliseconds as a duration in seconds.
func Seconds(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// TotalLag does not take the missing field of an older node for 0.
func TotalLag(g adminapi.Group) int64 {
	if !g.LagKnown {
		return adminapi.Unknown
	}
	return g.Lag
}

// LeaseState returns "serving" only for a range that takes writes.
func LeaseState(l adminapi.Lease) string {
	switch {
	case l.Needs != "" && l.State == "serving":
		return "read-only: needs " + l.Needs
	case l.Needs != "" && l.State == "unavailable":
		return "unavailable: needs " + l.Needs
	case l.Reason != "":
		return l.State + ": " + l.Reason
	}
	return l.State
}

// ReplicasText shows each replica by name, with its lag if it has one and its state if it isn't an ordinary one.
func ReplicasText(replicas []adminapi.Replica) string {
	var parts []string
	for _, r := range replicas {
		text := r.Node
		switch {
		case r.State != "leading" && r.State != "following":
			text += ":" + r.State
		case r.Lag > 0:
			text += ":-" + strconv.FormatInt(r.Lag, 10)
		}
		if r.Role == "learner" {
			text += "(learner)"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ",")
}

// ShellWord quotes a text for a POSIX shell, if that is necessary. Characters that can't be printed become escapes in
// $'...'. No shell can pass on a zero byte.
func ShellWord(text string) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:/@"
	if text != "" && strings.Trim(text, safe) == "" {
		return text
	}
	if plain.Safe(text) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	var out strings.Builder
	for len(text) > 0 {
		_, size := utf8.DecodeRuneInString(text)
		switch c := text[:size]; {
		case c == "'" || c == `\`:
			out.WriteString(`\` + c)
		case c == "\n":
			out.WriteString(`\n`)
		case plain.Safe(c):
			out.WriteString(c)
		default:
			for _, b := range []byte(c) { // octal, because shells disagree on where a hexadecimal escape ends
				fmt.Fprintf(&out, `\%03o`, b)
			}
		}
		text = text[size:]
	}
	return "$'" + out.String() + "'"
}

// ProgressText describes the progress of a job, or why it is waiting.
func ProgressText(j *adminapi.Repair) string {
	parts := []string{fmt.Sprintf("%s (repair %d)", j.Step, j.ID)}
	if j.BytesTotal > 0 {
		parts = append(parts, fmt.Sprintf("%s of %s", Size(j.BytesDone), Size(j.BytesTotal)))
	}
	if j.Step == adminapi.StepTransferring && j.BytesPerSecond > 0 {
		parts = append(parts, Size(j.BytesPerSecond)+"/s")
		if t := Left(j.ETAMS); t != "" {
			parts = append(parts, t)
		}
		parts = append(parts, "from "+strings.Join(j.Sources, "+"))
	}
	if j.Waiting != "" {
		parts = append(parts, "waiting: "+j.Waiting)
	}
	if j.LastError != "" {
		parts = append(parts, "last error: "+j.LastError)
	}
	return strings.Join(parts, ", ")
}

// NothingFound describes a read without a match.
func NothingFound(p records.Progress) string {
	if p.Read == 0 {
		return "no records"
	}
	return "no match in " + Counted(p.Read, "record")
}

// SearchText describes the progress of a search. It is empty when nothing remains.
func SearchText(p records.Progress) string {
	if p.Remaining == 0 {
		return ""
	}
	return fmt.Sprintf("%d%%: %s read, %d found", 100*p.Passed/(p.Passed+p.Remaining), Counted(p.Read, "record"),
		p.Matched)
}

// RecordText quotes a text that would be invisible, or look like the word for null.
func RecordText(data []byte, null string) string {
	switch text := string(data); {
	case data == nil:
		return null
	case text == "" || text == null || strings.TrimSpace(text) != text:
		return fmt.Sprintf("%q", text)
	default:
		return plain.Text(text)
	}
}

// TopicOrders has the values by which topics can be sorted, the largest first.
var TopicOrders = map[string]func(*adminapi.Usage) float64{
	"bytes":   func(u *adminapi.Usage) float64 { return float64(u.Bytes) },
	"size":    func(u *adminapi.Usage) float64 { return float64(u.Bytes) },
	"records": func(u *adminapi.Usage) float64 { return float64(u.Records) },
	"rate":    func(u *adminapi.Usage) float64 { return u.ProducedBytes + u.FetchedBytes },
	"in":      func(u *adminapi.Usage) float64 { return u.ProducedBytes },
	"out":     func(u *adminapi.Usage) float64 { return u.FetchedBytes },

	"records-in": func(u *adminapi.Usage) float64 { return u.ProducedRecords },
}

// ModeMeanings explains each ACL mode.
var ModeMeanings = map[string]string{
	acl.Off.String():     "every Kafka client has full access",
	acl.DryRun.String():  "every Kafka client has full access, and requests without an ACL are recorded",
	acl.Enforce.String(): "requests without an ACL are refused",
}
