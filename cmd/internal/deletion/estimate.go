package deletion

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/service/retention"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// shortLimit is the time limit below which even the newest records count as deleted: they are gone before an operator
// is likely to notice a slip. Thirty days, typed in seconds, are below it.
const shortLimit = time.Hour

// Amount counts offsets, and the bytes of one replica.
type Amount struct {
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
}

func (a *Amount) add(more Amount) {
	a.Records += more.Records
	a.Bytes += more.Bytes
}

// Loss divides the affected records by how they go. No record counts twice.
type Loss struct {
	// Expired is deleted by retention, even if nothing more is written.
	Expired Amount `json:"expired"`
	// Oversize is in segments larger than retention.bytes. Such a segment goes entirely when that much is written after
	// it. In a range that full disks have stopped, it counts as Expired or not at all.
	Oversize Amount `json:"oversize"`
	// Compactable is newly open to compaction. How much of it goes depends on the keys.
	Compactable Amount `json:"compactable"`
}

// rangeLog is the leader's log of a range.
type rangeLog struct {
	start int64
	// since is the earliest time at which the range is known to have existed.
	since    time.Time
	segments []adminapi.Segment
	gaps     gap.List
	// lacksSpace says that full disks have stopped the range. committed is then its high watermark.
	lacksSpace bool
	committed  int64
}

// retained omits the segments that have no record above the log start.
func (l rangeLog) retained() rangeLog {
	l.segments = slices.DeleteFunc(slices.Clone(l.segments), func(s adminapi.Segment) bool {
		return s.End <= max(s.Base, l.start)
	})
	return l
}

// size includes the tiered segments, unlike onDisk.
func (l rangeLog) size() (bytes int64) {
	for _, s := range l.segments {
		bytes += s.SizeBytes
	}
	return bytes
}

func (l rangeLog) onDisk() (bytes int64) {
	for _, s := range l.segments {
		if s.State != adminapi.SegmentTiered {
			bytes += s.SizeBytes
		}
	}
	return bytes
}

// committedOnDisk returns what a trim can free. It spares the records that are not committed, and so their segment.
func (l rangeLog) committedOnDisk() int64 {
	uncommitted := func(s adminapi.Segment) bool { return s.End > l.committed }
	l.segments = slices.DeleteFunc(slices.Clone(l.segments), uncommitted)
	return l.onDisk()
}

func (l rangeLog) hasSegmentAbove(size int64) bool {
	return slices.ContainsFunc(l.segments, func(s adminapi.Segment) bool {
		return s.State != adminapi.SegmentTiered && s.SizeBytes > size
	})
}

// limits returns those that the leader of a range applies after the change.
func (c change) limits(log rangeLog) retention.Limits {
	if log.lacksSpace && c.lowersBytes() {
		return retention.Total(c.after, retention.Oversize(c.after))
	}
	return retention.Total(c.after, retention.NoOversize)
}

// estimate returns the loss in one range, and the offset after the last affected record.
//
// A segment's age counts from its seal. The open segment counts from the seal before it, because a lower limit closes
// it immediately if it is that old.
func (c change) estimate(log rangeLog, now time.Time) (loss Loss, end int64) {
	log = log.retained()
	segments, left := log.segments, log.size()
	age := now.Sub(log.since)
	for _, s := range segments {
		if s.Catalogued {
			age = now.Sub(s.SealedAt)
		}
		if part := c.fate(&loss, log, s, age, left); part != nil {
			part.add(Amount{log.gaps.Count(vtop.Offset(max(s.Base, log.start)), vtop.Offset(s.End)), s.SizeBytes})
			end = s.End
		}
		left -= s.SizeBytes
	}
	if loss.Compactable.Records == 1 && segments[len(segments)-1].End == log.start+1 {
		return Loss{}, 0 // compaction keeps the last record of a range
	}
	return loss, end
}

// fate returns the part of loss to which a segment belongs, or nil if the change spares it. left is the size of the
// segment and all later ones.
func (c change) fate(loss *Loss, log rangeLog, s adminapi.Segment, age time.Duration, left int64) *Amount {
	limits := c.limits(log)
	outlives := func(limit time.Duration) bool { return limit < shortLimit || age > limit }
	closes := s.State != "tail" || s.SizeBytes >= c.after.RollBytes() || outlives(c.after.RollAge())
	bySize := closes && (c.lowersBytes() || c.exposesTail() && s.State == "tail")
	protected := !s.Catalogued || age < c.before.MinCompactionLag
	switch {
	case c.lowersTime() && limits.TooOld(max(age, shortLimit)), c.dropsTier && s.State == adminapi.SegmentTiered,
		bySize && limits.TooMuch(s.SizeBytes, left):
		return &loss.Expired
	case bySize && !log.lacksSpace && s.SizeBytes > c.after.RetentionBytes:
		return &loss.Oversize
	case c.startsCompaction(),
		c.lowersLag() && closes && protected && outlives(c.after.MinCompactionLag),
		c.lowersTombstoneTime() && closes && outlives(c.after.DeleteRetention):
		return &loss.Compactable
	}
	return nil
}
