package deletion

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/vtop-log/vtop/topicconfig"
)

// causes explains each limit that the change makes stricter.
func (c change) causes() (out []string) {
	if !c.before.Delete && (c.lowersTime() || c.lowersBytes()) {
		out = append(out, "with delete in cleanup.policy, retention starts to apply, also to the latest value of a key")
	}
	if c.lowersTime() {
		out = append(out, meaning(topicconfig.RetentionMs, c.after.RetentionTime))
	}
	if limit := c.after.RetentionBytes; c.lowersBytes() || c.exposesTail() && !c.lowersTime() {
		out = append(out, fmt.Sprintf("retention.bytes=%d means %s for each range", limit, humanize.IBytes(uint64(limit))))
	}
	if c.dropsTier {
		out = append(out, "without remote.storage.enable, remote.log.delete.on.disable=true deletes the tiered records")
	}
	if c.startsCompaction() {
		return append(out, "with compact in cleanup.policy, older values of each key are deleted, and new records need a key")
	}
	if c.lowersLag() {
		out = append(out, "older values of each key are deleted sooner: "+
			meaning(topicconfig.MinCompactionLagMs, c.after.MinCompactionLag))
	}
	if c.lowersTombstoneTime() {
		out = append(out, "tombstones are deleted sooner: "+meaning(topicconfig.DeleteRetentionMs, c.after.DeleteRetention))
	}
	return out
}

// meaning spells out a setting in milliseconds, and suggests a unit if the number seems to lack one.
func meaning(name string, d time.Duration) string {
	ms := d.Milliseconds()
	text := fmt.Sprintf("%s=%d means %s", name, ms, inWords(d))
	switch {
	case ms > 0 && ms < 1000:
		return fmt.Sprintf("%s; for %s, write %dd", text, english.Plural(int(ms), "day", ""), ms)
	case ms%3600 == 0 && d%time.Minute != 0:
		return fmt.Sprintf("%s; for seconds, write %ds", text, ms)
	}
	return text
}

func inWords(d time.Duration) string {
	if d < time.Second {
		return english.Plural(int(d.Milliseconds()), "millisecond", "")
	}
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}} {
		if d%unit.length == 0 {
			return english.Plural(int(d/unit.length), unit.name, "")
		}
	}
	return d.String()
}

// Limits explains the settings of a new topic that keep fewer records than the built-in defaults.
func Limits(config map[string]string) []string {
	return change{before: topicconfig.Parse(nil), after: topicconfig.Parse(config)}.causes()
}
