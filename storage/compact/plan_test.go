package compact

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

// evenLog has n segments of 10 offsets and 100 bytes. They were sealed at second 1, 2, and so on.
func evenLog(n int) Log {
	l := Log{Policy: Policy{DeleteRetention: time.Minute, MaxLag: math.MaxInt64, Retention: -1, MinDirtyRatio: 0.5,
		SegmentBytes: 100}}
	for i := range vtop.Offset(n) {
		l.Segments = append(l.Segments, Segment{10 * i, 10*i + 10, 100, 1000 * int64(i+1)})
	}
	return l
}

func TestPlan_WhenAndWhy(t *testing.T) {
	const now = 10_000
	for _, c := range []struct {
		name   string
		clean  vtop.Offset
		change func(*Log)
		at     int64
		reason string
		pass   Pass
	}{
		{"half of the bytes are dirty", 30, func(*Log) {}, 6000, ReasonDirty, Pass{30, 60, 0}},
		{"a seal time is in the future", 30, func(l *Log) { l.Segments[4].SealedAt = 1 << 40 },
			now, ReasonDirty, Pass{30, 60, 0}},
		{"less than half are dirty", 40, func(*Log) {}, 0, "", Pass{40, 60, 0}},
		{"the key map was full", 45, func(*Log) {}, 5000, ReasonDirty, Pass{45, 60, 0}},
		{"nothing is dirty", 60, func(l *Log) { l.Policy.MinDirtyRatio = 0 }, 0, "", Pass{60, 60, 0}},
		{"young segments don't count yet", 30, func(l *Log) { l.Policy.MinLag = 5 * time.Second },
			11_000, ReasonMinLag, Pass{30, 50, 0}},
		{"the maximum lag overrides the ratio", 50, func(l *Log) { l.Policy.MaxLag = time.Minute },
			36_000, ReasonMaxLag, Pass{50, 60, 0}},
		{"tombstones will expire", 60, func(l *Log) { l.Progress.Marks = []Mark{{25, 7000}} },
			67_000, ReasonTombstones, Pass{60, 60, 0}},
		{"some tombstones have expired", 60, func(l *Log) {
			l.Progress.Marks, l.Policy.DeleteRetention = []Mark{{25, 7000}, {55, 9500}}, time.Second
		}, 8000, ReasonTombstones, Pass{60, 60, 25}},
		{"retention deleted the clean segments", 10, func(l *Log) { l.Segments = l.Segments[3:] },
			4000, ReasonDirty, Pass{30, 60, 0}},
		{"many segments are small", 50, func(l *Log) { l.Policy.SegmentBytes = 1000 }, now, ReasonMerge, Pass{50, 50, 0}},
	} {
		l := evenLog(6)
		l.Progress.Clean = c.clean
		c.change(&l)
		if p := l.Plan(now); p.At != c.at || p.Reason != c.reason || p.Pass != c.pass || p.Due != (c.at > 0 && c.at <= now) {
			t.Errorf("%s: got %+v", c.name, p)
		}
	}
}

func TestSteps_Limits(t *testing.T) {
	for _, c := range []struct {
		name      string
		bytes     int64
		retention time.Duration
		pass      Pass
		want      string
	}{
		{"size", 350, -1, Pass{To: 65}, "[3 3 1]"},
		{"number of inputs", 1 << 30, -1, Pass{To: 700}, "[64 6]"},
		{"age", 1 << 30, 20 * time.Second, Pass{To: 110}, "[4 5 2]"},
		{"only tombstones are removed", 100, -1, Pass{700, 700, 15}, "[1 1]"},
	} {
		l := evenLog(70)
		l.Policy.SegmentBytes, l.Policy.Retention = c.bytes, c.retention
		var sizes []int
		for _, step := range l.Steps(c.pass) {
			sizes = append(sizes, len(step))
		}
		if fmt.Sprint(sizes) != c.want {
			t.Errorf("%s: got steps of %v segments, want %s", c.name, sizes, c.want)
		}
	}
}

func TestProgress_FrequentPassesDelayTombstonesLittle(t *testing.T) {
	const retention = 1000
	l := evenLog(1)
	l.End = 10 * retention
	l.Policy.DeleteRetention = retention * time.Millisecond
	var removed int64
	for now := int64(1); now < 10*retention; now++ { // each pass finds one tombstone, which ends at the offset now
		pass := Pass{To: vtop.Offset(now), Horizon: l.Plan(now).Horizon}
		l.Progress = l.Progress.After(&Keys{pass: pass, tombstoneEnd: pass.To}, now)
		removed = max(removed, int64(pass.Horizon))
		if age := now - removed; len(l.Progress.Marks) > MaxMarks || age < min(now, retention) || age > retention*5/4 {
			t.Fatalf("at %d, tombstones up to %d are removed: %v", now, removed, l.Progress.Marks)
		}
	}
}
