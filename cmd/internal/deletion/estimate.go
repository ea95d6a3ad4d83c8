package deletion

import (
	"slices"
	"time"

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
	// it, and may go immediately if the disks are full.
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
}

// estimate returns the loss in one range, and the offset after the last affected record.
//
// A segment's age counts from its seal. The open segment counts from the seal before it, because a lower limit closes
// it immediately if it is that old.
func (c change) estimate(log rangeLog, now time.Time) (loss Loss, end int64) {
	segments := slices.DeleteFunc(slices.Clone(log.segments), func(s adminapi.Segment) bool {
		return s.End <= max(s.Base, log.start)
	})
	var left int64
	for _, s := range segments {
		left += s.SizeBytes
	}
	age := now.Sub(log.since)
	for _, s := range segments {
		if s.Catalogued {
			age = now.Sub(s.SealedAt)
		}
		if part := c.fate(&loss, s, age, left); part != nil {
			part.add(Amount{s.End - max(s.Base, log.start), s.SizeBytes})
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
// segment and all later ones. It predicts the decisions of cluster/replica/retention.go.
func (c change) fate(loss *Loss, s adminapi.Segment, age time.Duration, left int64) *Amount {
	outlives := func(limit time.Duration) bool { return limit < shortLimit || age > limit }
	closes := s.State != "tail" || s.SizeBytes >= c.after.RollBytes() || outlives(c.after.RollAge())
	bySize := closes && (c.lowersBytes() || c.exposesTail() && s.State == "tail")
	protected := !s.Catalogued || age < c.before.MinCompactionLag
	switch {
	case c.lowersTime() && outlives(c.after.RetentionTime), c.dropsTier && s.State == adminapi.SegmentTiered,
		bySize && left-s.SizeBytes >= c.after.RetentionBytes:
		return &loss.Expired
	case bySize && s.SizeBytes > c.after.RetentionBytes:
		return &loss.Oversize
	case c.startsCompaction(),
		c.lowersLag() && closes && protected && outlives(c.after.MinCompactionLag),
		c.lowersTombstoneTime() && closes && outlives(c.after.DeleteRetention):
		return &loss.Compactable
	}
	return nil
}
