package compact

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// MaxInputs limits the segments of one step (I13).
	MaxInputs = 64
	// A pass runs only to merge segments if that leaves at least minMerged fewer.
	minMerged = 4
	// never is the duration from which a setting counts as unlimited. Kafka's default for the maximum lag is 2^63-1.
	never = 100 * 365 * 24 * time.Hour
)

// The reasons for a pass. Most are the name of the setting that decides its time.
const (
	ReasonDirty      = "min.cleanable.dirty.ratio"
	ReasonMinLag     = "min.compaction.lag.ms"
	ReasonMaxLag     = "max.compaction.lag.ms"
	ReasonTombstones = "delete.retention.ms"
	ReasonMerge      = "small segments"
)

// Segment is a sealed segment. SealedAt is in Unix milliseconds; a merged segment has that of its last input.
type Segment struct {
	Base, End       vtop.Offset
	Bytes, SealedAt int64
}

// Policy has the settings of a topic.
type Policy struct {
	// DeleteRetention is how long a tombstone stays after the first complete pass that covered it.
	DeleteRetention time.Duration
	// A segment is not compacted until MinLag after it was sealed. It makes a pass due after half of MaxLag: its records
	// may have spent the other half in the open segment.
	MinLag, MaxLag time.Duration
	// Retention is the age at which segments are deleted, or negative if they are not.
	Retention time.Duration
	// MinDirtyRatio is the share of bytes that must be new for a pass to be due.
	MinDirtyRatio float64
	// SegmentBytes limits the total size of segments that are merged.
	SegmentBytes int64
}

// Log is what the planner knows about a range.
type Log struct {
	// Segments are the sealed segments below the floor, oldest first.
	Segments []Segment
	// Start is the log start.
	Start    vtop.Offset
	Progress Progress
	Policy   Policy
	// End is an offset below which all records are committed. It only matters if it is above the segments.
	End vtop.Offset
}

// lastOffset returns the offset of the last record that is known to be committed. No pass removes that record: some
// clients only reach the end of a range by reading a record there.
func (l Log) lastOffset() vtop.Offset {
	if n := len(l.Segments); n > 0 {
		return max(l.End, l.Segments[n-1].End) - 1
	}
	return l.End - 1
}

// Plan describes the next pass.
type Plan struct {
	// Due reports whether the pass should run now.
	Due bool
	// At is the time at which the pass is due if nothing more is written, in Unix milliseconds, and Reason says why.
	// Both are zero if only more writes can make a pass due.
	At     int64
	Reason string
	// Pass has the parameters for a pass that starts now.
	Pass
	// CleanBytes is the size of the segments that are completely compacted, and DirtyBytes that of the others.
	CleanBytes, DirtyBytes int64
}

// propose makes the pass due at a time, unless it is due earlier.
func (p *Plan) propose(since int64, wait time.Duration, reason string) {
	if at := since + wait.Milliseconds(); wait < never && (p.Reason == "" || at < p.At) {
		p.At, p.Reason = at, reason
	}
}

// Plan decides when the next pass is due. now is in Unix milliseconds.
func (l Log) Plan(now int64) Plan {
	if len(l.Segments) == 0 {
		return Plan{}
	}
	from := max(l.Progress.Clean, l.Segments[0].Base)
	p := Plan{Pass: Pass{From: from, To: from}}
	l.planDirty(&p, now)
	l.planTombstones(&p, now)
	if p.Due = p.Reason != "" && p.At <= now; p.Due {
		return p
	}
	merge, merged := Pass{From: from, To: from}, 0
	for _, step := range l.Steps(merge) {
		merged += len(step) - 1
	}
	if merged >= minMerged {
		p.Due, p.At, p.Reason, p.Pass = true, now, ReasonMerge, merge
	}
	return p
}

// planDirty extends the pass over the segments that are old enough, and finds the time at which they justify it.
func (l Log) planDirty(p *Plan, now int64) {
	reason := ReasonDirty
	if l.Policy.MinLag > 0 {
		reason = ReasonMinLag
	}
	var sealed int64
	for _, s := range l.Segments {
		if s.End <= p.From {
			p.CleanBytes += s.Bytes
			continue
		}
		p.DirtyBytes += s.Bytes
		sealed = min(max(sealed, s.SealedAt), now) // a seal time in the future comes from a clock that was ahead
		if now-sealed >= l.Policy.MinLag.Milliseconds() {
			p.To = s.End
		}
		// A pass ends inside a segment if its key map is full. The next one continues regardless of the ratio.
		if s.Base < p.From || float64(p.DirtyBytes) >= l.Policy.MinDirtyRatio*float64(p.CleanBytes+p.DirtyBytes) {
			p.propose(sealed, l.Policy.MinLag, reason)
		}
		if l.Policy.MaxLag < never {
			p.propose(sealed, max(l.Policy.MaxLag/2, l.Policy.MinLag), ReasonMaxLag)
		}
	}
}

// planTombstones sets the horizon, and makes a pass due when tombstones expire, even if nothing is written.
func (l Log) planTombstones(p *Plan, now int64) {
	if l.Progress.Unreadable > l.Start {
		return
	}
	for _, m := range l.Progress.Marks {
		if m.End <= l.Start || m.At == longAgo && m.End > l.lastOffset() {
			continue
		}
		p.propose(m.At, l.Policy.DeleteRetention, ReasonTombstones)
		// An expired mark covers all earlier ones, including those that got their time from a clock that was ahead.
		if l.expired(m, now) {
			p.Horizon = min(m.End, l.lastOffset())
		}
	}
}

func (l Log) expired(m Mark, now int64) bool {
	return now-m.At >= l.Policy.DeleteRetention.Milliseconds()
}

// Steps returns the groups of adjacent segments that a pass rewrites, oldest first. Each becomes one segment.
func (l Log) Steps(pass Pass) [][]Segment {
	var steps [][]Segment
	var bytes int64
	for _, s := range l.Segments {
		if s.Base >= pass.To {
			break
		}
		bytes += s.Bytes
		if n := len(steps) - 1; n >= 0 && len(steps[n]) < MaxInputs && bytes <= l.Policy.SegmentBytes &&
			l.expireTogether(steps[n][0], s) {
			steps[n] = append(steps[n], s)
		} else {
			steps, bytes = append(steps, []Segment{s}), s.Bytes
		}
	}
	return slices.DeleteFunc(steps, func(step []Segment) bool { // nothing to remove and nothing to merge
		return pass.From == pass.To && step[0].Base >= pass.Horizon && len(step) == 1
	})
}

// expireTogether reports whether two segments were sealed in the same fixed period of a quarter of the retention time.
// A merged segment expires with its newest input, so any number of merges delays deletion by one period at most.
func (l Log) expireTogether(a, b Segment) bool {
	period := max(l.Policy.Retention.Milliseconds()/4, 1)
	return l.Policy.Retention < 0 || a.SealedAt/period == b.SealedAt/period
}
