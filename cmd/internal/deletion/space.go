package deletion

import (
	"sort"
	"time"

	"github.com/vtop-log/vtop/internal/service/retention"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// soon is the longest wait for space that still helps a full disk.
const soon = time.Minute

// Space says what a change frees in the ranges that full disks have stopped. Sizes are those of one replica.
type Space struct {
	Ranges int `json:"ranges"`
	// Bytes is what those ranges have on the disks, and Freed the part that goes within about a minute.
	Bytes int64 `json:"bytes"`
	Freed int64 `json:"freed_bytes"`
	// TooLittle says that the change frees nothing, or less than half of what is above its limit. Remedy then is the
	// highest limit that helps, unless none does.
	TooLittle bool    `json:"too_little"`
	Remedy    *Remedy `json:"remedy,omitempty"`
	// OpenTransactions counts those in the topic. No segment goes from their first records on, whatever Freed says.
	OpenTransactions int `json:"open_transactions,omitempty"`
	// DeletionWaits says that an announced deletion needs space first, because the full followers lack its last records.
	DeletionWaits bool `json:"deletion_waits,omitempty"`
	// Trimmable says that topic trim accepts the topic, and frees more than the change.
	Trimmable bool `json:"trimmable"`
}

// Remedy is a limit that frees space if it is set together with the change, or after it.
type Remedy struct {
	// Setting is retention.bytes, which deletes records, or local.retention.bytes, which moves them to the store.
	Setting string `json:"setting"`
	Limit   int64  `json:"limit"`
	// Seal says that the open segments must be sealed too, because no local limit closes them.
	Seal  bool  `json:"seal,omitempty"`
	Freed int64 `json:"freed_bytes"`
}

// space returns nil if no range lacks space, or if those that do have nothing on the disks.
func (c change) space(logs []rangeLog, now time.Time) *Space {
	out := &Space{}
	var full []rangeLog
	var excess, trimmed int64
	for _, log := range logs {
		if size := log.onDisk(); log.lacksSpace && size > 0 {
			full, out.Bytes = append(full, log), out.Bytes+size
			trimmed += log.committedOnDisk()
			out.DeletionWaits = out.DeletionWaits || c.waitsForSpace(log, now)
			if limit := c.diskLimit(); limit >= 0 {
				excess += max(size-limit, 0)
			}
		}
	}
	if out.Ranges = len(full); out.Ranges == 0 {
		return nil
	}
	out.Freed = c.freedInAll(full, now)
	out.Trimmable = !c.imported && (c.after.Delete || !c.after.Compact) && trimmed > out.Freed
	if out.TooLittle = out.Freed == 0 || out.Freed < excess/2; out.TooLittle {
		out.Remedy = c.remedy(full, now, max(excess/2, out.Bytes/10, out.Freed+1))
	}
	return out
}

func (c change) waitsForSpace(log rangeLog, now time.Time) bool {
	loss, end := c.estimate(log, now)
	return loss.Expired.Records > 0 && end > log.committed && c.freed(log, now) == 0
}

// diskLimit returns the bytes that the settings allow a range on the disks, or -1.
func (c change) diskLimit() int64 {
	if lowered(c.after.RetentionBytes, c.tiering.LocalBytes) {
		return c.tiering.LocalBytes
	}
	return c.after.RetentionBytes
}

// remedy returns a limit that frees goal bytes, or else as much as any limit does. It prefers one that loses no records.
func (c change) remedy(logs []rangeLog, now time.Time, goal int64) *Remedy {
	// Only a limit below both the present and the requested one counts as lowered, whether or not the change is made.
	var ceiling int64
	for _, log := range logs {
		ceiling = max(ceiling, log.size())
	}
	for _, limit := range []int64{c.before.RetentionBytes, c.diskLimit()} {
		if limit >= 0 {
			ceiling = min(ceiling, max(limit-1, 0))
		}
	}
	var best *Remedy
	most := c.freedInAll(logs, now)
	for _, r := range c.remedies() {
		freed := func(limit int64) int64 { return c.with(r, limit).freedInAll(logs, now) }
		reached := min(goal, freed(0))
		if reached <= most {
			continue
		}
		if !r.Seal { // a segment that was just sealed is the last one, which only a limit of 0 moves
			tooHigh := sort.Search(int(ceiling)+1, func(limit int) bool { return freed(int64(limit)) < reached })
			r.Limit = roundDown(int64(tooHigh) - 1)
		}
		r.Freed = freed(r.Limit)
		if best, most = &r, reached; reached == goal {
			break
		}
	}
	return best
}

// remedies returns the kinds of remedy that have an effect on the topic, the mildest first.
func (c change) remedies() (all []Remedy) {
	if c.canTier {
		all = []Remedy{{Setting: topicconfig.LocalRetentionBytes}, {Setting: topicconfig.LocalRetentionBytes, Seal: true}}
	}
	if c.after.Delete && !c.imported {
		all = append(all, Remedy{Setting: topicconfig.RetentionBytes})
	}
	return all
}

// with returns the change together with a remedy.
func (c change) with(r Remedy, limit int64) change {
	if r.Seal {
		c.after.SegmentBytes = 0 // every segment is closed
	}
	if r.Setting == topicconfig.LocalRetentionBytes {
		c.tiering.LocalBytes = limit
	} else {
		c.after.RetentionBytes = limit
	}
	return c
}

// roundDown keeps the first two digits of a number.
func roundDown(n int64) int64 {
	unit := int64(1)
	for n/unit >= 100 {
		unit *= 10
	}
	return n / unit * unit
}

func (c change) freedInAll(logs []rangeLog, now time.Time) (freed int64) {
	for _, log := range logs {
		freed += c.freed(log, now)
	}
	return freed
}

// freed returns the bytes that leave the disks of a range soon, although nothing more is written.
func (c change) freed(log rangeLog, now time.Time) (freed int64) {
	total, local := c.limits(log), retention.Local(c.tiering)
	left, moving := log.size(), false
	for _, s := range log.segments {
		age, closed := c.ageSoon(s, now)
		// Full followers accept the last records only if an oversize segment waits for them.
		if !closed || s.End > log.committed && freed == 0 && !log.hasSegmentAbove(total.Oversize) {
			break
		}
		tiered := s.State == adminapi.SegmentTiered
		moving = moving || !total.TooOld(age) && !total.TooMuch(s.SizeBytes, left) && !(tiered && c.dropsTier)
		if !tiered {
			if moving && !local.TooOld(age) && !local.TooMuch(s.SizeBytes, left) {
				break
			}
			freed += s.SizeBytes
		}
		left -= s.SizeBytes
	}
	return freed
}

// ageSoon returns the time since its seal that a segment has soon, and false if it is still open then.
func (c change) ageSoon(s adminapi.Segment, now time.Time) (age time.Duration, closed bool) {
	switch {
	case s.Catalogued:
		return now.Sub(s.SealedAt) + soon, true
	case s.State != "tail" || s.SizeBytes >= c.after.RollBytes():
		return soon, true
	}
	return soon - c.after.RollAge(), c.after.RollAge() <= soon
}
