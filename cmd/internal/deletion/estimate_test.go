package deletion

import (
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The range has 5 records that were sealed 20 days ago, 20 that were sealed 2 days ago, and 100 in the open segment.
func TestChange_Estimate(t *testing.T) {
	now := time.Now()
	log := rangeLog{start: 5, since: now.AddDate(-1, 0, 0), segments: []adminapi.Segment{
		{Base: 0, End: 10, SizeBytes: 4e6, State: "sealed", Catalogued: true, SealedAt: now.AddDate(0, 0, -20)},
		{Base: 10, End: 30, SizeBytes: 4e6, State: "sealed", Catalogued: true, SealedAt: now.AddDate(0, 0, -2)},
		{Base: 30, End: 130, SizeBytes: 4e6, State: "tail"},
	}}
	settings := func(text string) map[string]string {
		config, err := input.Settings(strings.Fields(text))
		if err != nil {
			t.Fatal(err)
		}
		return config
	}
	const compact = "cleanup.policy=compact "
	for _, row := range []struct {
		name, before, set, unset string
		want                     [3]int64 // expired, oversize, compactable
	}{
		{"a higher limit deletes nothing", "", "retention.ms=8d", "", [3]int64{}},
		{"a limit above every age deletes nothing", "retention.ms=-1", "retention.ms=21d", "", [3]int64{}},
		{"the default is below no limit", "retention.ms=-1", "", "retention.ms", [3]int64{5}},
		{"the default is below 30 days", "retention.ms=30d", "", "retention.ms", [3]int64{5}},
		{"an old open segment counts", "", "retention.ms=1d", "", [3]int64{125}},
		{"the size limit is kept", "", "retention.bytes=8000001", "", [3]int64{}},
		{"a surplus segment goes", "", "retention.bytes=8MB", "", [3]int64{5}},
		{"the next write deletes a large segment", "", "retention.bytes=10", "", [3]int64{25, 100}},
		{"a size of zero keeps nothing", "", "retention.bytes=0", "", [3]int64{125}},
		{"compact ignores retention", compact, "retention.ms=1", "", [3]int64{}},
		{"the default policy applies retention", compact, "", "cleanup.policy", [3]int64{5}},
		{"an empty policy ends", "cleanup.policy=", "cleanup.policy=compact,delete", "", [3]int64{5, 0, 120}},
		{"compaction starts", "", compact, "", [3]int64{0, 0, 125}},
		{"the lag protects less", compact + "min.compaction.lag.ms=5d", "", "min.compaction.lag.ms", [3]int64{0, 0, 20}},
		{"tombstones go sooner", compact, "delete.retention.ms=1", "", [3]int64{0, 0, 25}},
		{"tombstones stay without compaction", "", "delete.retention.ms=1", "", [3]int64{}},
	} {
		req := adminapi.ConfigureTopicRequest{Set: settings(row.set), Delete: strings.Fields(row.unset)}
		c := newChange(adminapi.Topic{Config: settings(row.before)}, req)
		loss, end := c.estimate(log, now)
		if got := [3]int64{loss.Expired.Records, loss.Oversize.Records, loss.Compactable.Records}; got != row.want {
			t.Errorf("%s: got %v, want %v", row.name, got, row.want)
		}
		if end > 0 && (len(c.causes()) == 0 || !mayTighten(req)) {
			t.Errorf("%s: the change is not recognized as stricter", row.name)
		}
	}
}

// A small open segment outlasts retention.bytes until its age closes it.
func TestChange_SmallOpenSegment(t *testing.T) {
	log := rangeLog{since: time.Now(), segments: []adminapi.Segment{{End: 10, SizeBytes: 500, State: "tail"}}}
	for age, want := range map[string]Amount{"86400000": {}, "1000": {10, 500}} {
		c := newChange(adminapi.Topic{Config: map[string]string{"retention.bytes": "0"}},
			adminapi.ConfigureTopicRequest{Set: map[string]string{"segment.ms": age}})
		if loss, _ := c.estimate(log, log.since); loss != (Loss{Expired: want}) || len(c.causes()) == 0 {
			t.Errorf("segment.ms=%s: got %v because of %q, want %v", age, loss, c.causes(), want)
		}
	}
}
