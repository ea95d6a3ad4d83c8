package deletion

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func settingsOf(t *testing.T, text string) map[string]string {
	config, err := input.Settings(strings.Fields(text))
	if err != nil {
		t.Fatal(err)
	}
	return config
}

// fullLog returns a range that full disks have stopped. Its last segment is open, and the others were sealed three
// hours ago. A negative size stands for a tiered segment.
func fullLog(now time.Time, sizes ...int64) rangeLog {
	log := rangeLog{since: now, lacksSpace: true, committed: int64(len(sizes))}
	for i, size := range sizes {
		s := adminapi.Segment{Base: int64(i), End: int64(i) + 1, SizeBytes: size, State: "tail"}
		if i < len(sizes)-1 {
			s.State, s.Catalogued, s.SealedAt = "sealed", true, now.Add(-3*time.Hour)
		}
		if size < 0 {
			s.State, s.SizeBytes = adminapi.SegmentTiered, -size
		}
		log.segments = append(log.segments, s)
	}
	return log
}

func TestChange_SpaceOnFullDisks(t *testing.T) {
	const tiered = "remote.storage.enable=true"
	now := time.Now()
	for _, row := range []struct {
		name, before, set string
		sizes             []int64
		freed             int64
		// remedy is "enough" if the change frees enough, and empty if no limit helps.
		remedy string
	}{
		{"a segment below twice the limit stays", "", "retention.bytes=4MB", []int64{6e6}, 0, "retention.bytes=2900000"},
		{"one of exactly twice the limit too", "", "retention.bytes=3MB", []int64{6e6}, 0, "retention.bytes=2900000"},
		{"a larger one goes", "", "retention.bytes=2999999", []int64{6e6}, 6e6, "enough"},
		{"an unchanged limit is not lowered", "retention.bytes=2MB", "retention.bytes=2MB", []int64{6e6}, 0,
			"retention.bytes=1900000"},
		{"nor is a higher one", "retention.bytes=2MB", "retention.bytes=2500000", []int64{6e6}, 0, "retention.bytes=1900000"},
		{"a crumb does not help", "", "retention.bytes=4MB", []int64{1e3, 6e6}, 1e3, "retention.bytes=2900000"},
		{"small segments go one by one", "", "retention.bytes=4MB", []int64{1e6, 1e6, 1e6, 1e6, 1e6, 1e6}, 2e6, "enough"},
		{"a limit above the size", "", "retention.bytes=1GB", []int64{2e6, 2e6, 2e6}, 0, "retention.bytes=4000000"},
		{"a segment may have two batches", "max.message.bytes=8MB", "retention.bytes=1MB", []int64{6e6}, 0,
			"retention.bytes=0"},
		{"no limit closes a small segment", "", "retention.bytes=0", []int64{9e5}, 0, ""},
		{"old segments go by time", "", "retention.ms=2h", []int64{2e6, 4e6}, 2e6, "enough"},
		{"the open one counts from its seal", "", "retention.ms=10m", []int64{6e6}, 0, "retention.bytes=2900000"},
		{"which is soon with seconds", "", "retention.ms=5s", []int64{6e6}, 6e6, "enough"},
		{"segment.bytes deletes nothing", "", "segment.bytes=1MiB", []int64{6e6}, 0, "retention.bytes=2900000"},
		{"a compacted topic has no limit", "cleanup.policy=compact", "retention.bytes=0", []int64{6e6}, 0, ""},
		{"tiered segments free no disk", tiered, "retention.bytes=6MB", []int64{-9e6, 3e6, 3e6}, 0,
			"local.retention.bytes=3000000"},
		{"a local limit moves segments", tiered, "local.retention.bytes=1MB", []int64{3e6, 3e6}, 3e6, "enough"},
		{"but closes none", tiered, "local.retention.ms=0", []int64{6e6}, 0, "local.retention.bytes=0 and a seal"},
	} {
		c := newChange(adminapi.Topic{Config: settingsOf(t, row.before)},
			adminapi.ConfigureTopicRequest{Set: settingsOf(t, row.set)})
		got, remedy := c.space([]rangeLog{fullLog(now, row.sizes...)}, now), ""
		if r := got.Remedy; r != nil {
			remedy = fmt.Sprint(r.Setting, "=", r.Limit, map[bool]string{true: " and a seal"}[r.Seal])
		} else if !got.TooLittle {
			remedy = "enough"
		}
		if !c.seeksSpace || got.Freed != row.freed || remedy != row.remedy {
			t.Errorf("%s: frees %d with the remedy %q, want %d and %q", row.name, got.Freed, remedy, row.freed, row.remedy)
		}
	}
}

func TestChange_EstimateOnFullDisks(t *testing.T) {
	now := time.Now()
	for limit, want := range map[string]Loss{"4MB": {}, "2MB": {Expired: Amount{1, 6e6}}} {
		set := settingsOf(t, "retention.bytes="+limit)
		for _, c := range []change{newChange(adminapi.Topic{}, adminapi.ConfigureTopicRequest{Set: set}),
			changeOf(adminapi.Topic{}, adminapi.Topic{Defaults: set})} {
			if got, _ := c.estimate(fullLog(now, 6e6), now); got != want || !c.seeksSpace {
				t.Errorf("a limit of %s deletes %+v, want %+v", limit, got, want)
			}
		}
	}
}

// Retention by time cannot delete a segment whose last records the full followers have not taken.
func TestChange_UncommittedSegmentNeedsALimitBySize(t *testing.T) {
	now := time.Now()
	log := fullLog(now, 6e6)
	log.committed = 0
	c := newChange(adminapi.Topic{}, adminapi.ConfigureTopicRequest{Set: settingsOf(t, "retention.ms=1")})
	if got := c.space([]rangeLog{log}, now); got.Freed != 0 || got.Remedy == nil || got.Remedy.Freed != 6e6 {
		t.Errorf("got %+v", got)
	}
}

// A trim deletes only committed records, so their segment stays if the full followers lack its last ones.
func TestChange_AdvisesATrimOnlyIfItFreesSpace(t *testing.T) {
	now := time.Now()
	c := newChange(adminapi.Topic{}, adminapi.ConfigureTopicRequest{Set: settingsOf(t, "retention.bytes=0")})
	for committed, want := range map[int64]bool{100: true, 97: false} {
		log := fullLog(now, 9e5)
		log.segments[0].End, log.committed = 100, committed
		if got := c.space([]rangeLog{log}, now); got.Remedy != nil || got.Trimmable != want {
			t.Errorf("with %d of 100 records committed, got %+v", committed, got)
		}
	}
}

// The segment is closed and beyond the limit, but too small for the full followers to take its last records.
func TestChange_SaysThatADeletionWaitsForSpace(t *testing.T) {
	now := time.Now()
	c := newChange(adminapi.Topic{}, adminapi.ConfigureTopicRequest{Set: settingsOf(t, "retention.bytes=0")})
	for _, row := range []struct {
		size, committed int64
		waits           bool
	}{{12e5, 97, true}, {12e5, 100, false}, {6e6, 97, false}, {9e5, 97, false}} {
		log := fullLog(now, row.size)
		log.segments[0].End, log.committed = 100, row.committed
		if got := c.space([]rangeLog{log}, now); got.DeletionWaits != row.waits {
			t.Errorf("%+v: got %+v", row, got)
		}
	}
}
