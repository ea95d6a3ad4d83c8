package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestRetained_ExpiryFollowsTheRulesOfRetention(t *testing.T) {
	const mb = 1_000_000
	now := time.Unix(1e9, 0)
	// An offset takes 1000 bytes. The segments were sealed two hours and one hour ago, and the tail will be in an hour.
	segments := []storage.SegmentInfo{{End: 2000, Bytes: 2 * mb, State: storage.SegmentSealed},
		{Base: 2000, End: 4000, Bytes: 2 * mb, State: storage.SegmentSealed},
		{Base: 4000, End: 5000, Bytes: mb, State: storage.SegmentTail}}
	sealedAt := map[vtop.Offset]time.Duration{0: -2 * time.Hour, 2000: -time.Hour, 4000: time.Hour}
	for name, c := range map[string]struct {
		time   time.Duration
		bytes  int64
		growth float64
		offset vtop.Offset
		want   expiry // zero if nothing expires
	}{
		"the age counts from the seal":     {5 * time.Hour, -1, 0, 1999, expiry{3 * time.Hour, "retention.ms", false}},
		"a later segment lasts longer":     {5 * time.Hour, -1, 0, 2000, expiry{4 * time.Hour, "retention.ms", false}},
		"the tail must be sealed first":    {5 * time.Hour, -1, 0, 4500, expiry{6 * time.Hour, "retention.ms", false}},
		"a tail that fills is sealed soon": {time.Hour, -1, 1, 4500, expiry{4600 * time.Second, "retention.ms", false}},
		"most of the time has passed":      {3 * time.Hour, -1, 0, 0, expiry{time.Hour, "retention.ms", true}},
		"it is beyond the horizon":         {48 * time.Hour, -1, 0, 0, expiry{}},
		"nothing is left to read":          {time.Hour, -1, 0, 5000, expiry{}},
		"no limit":                         {-1, -1, 9, 0, expiry{}},
		"later bytes must reach the limit": {5 * time.Hour, 4 * mb, 1, 0,
			expiry{1000 * time.Second, "retention.bytes", true}},
		"the tail must fill first":   {-1, 4 * mb, 1, 4000, expiry{5000 * time.Second, "retention.bytes", false}},
		"a range that does not grow": {-1, 4 * mb, 0, 0, expiry{}},
	} {
		log := retained{topicconfig.Config{RetentionTime: c.time, RetentionBytes: c.bytes, SegmentBytes: 2 * mb}, segments,
			func(s storage.SegmentInfo) time.Time { return now.Add(sealedAt[s.Base]) }, c.growth, nil, 0}
		if got, ok := log.expiryOf(c.offset, now); ok != (c.want != expiry{}) || ok && got != c.want {
			t.Errorf("%s: %+v, %t, want %+v", name, got, ok, c.want)
		}
	}
}

// Both sealed segments are beyond retention.bytes, and the first is from an import.
func TestRetained_ABacklogWaitsForASegmentOfLaterRecords(t *testing.T) {
	const mb = 1_000_000
	now := time.Unix(1e9, 0)
	log := retained{config: topicconfig.Config{RetentionTime: -1, RetentionBytes: mb}, copied: 2000,
		sealedAt: func(storage.SegmentInfo) time.Time { return now },
		segments: []storage.SegmentInfo{{End: 2000, Bytes: 2 * mb}, {Base: 2000, End: 4000, Bytes: 2 * mb},
			{Base: 4000, End: 5000, Bytes: mb}}}
	for _, c := range []struct {
		segment int64
		growth  float64
		expires bool
		left    time.Duration
	}{{mb, 0, true, 0}, {10 * mb, 0, false, 0}, {10 * mb, 1, true, 8000 * time.Second}} {
		log.config.SegmentBytes, log.growth = c.segment, c.growth
		if got, ok := log.expiryOf(100, now); ok != c.expires || got.left != c.left {
			t.Errorf("%+v: got %+v, %t", c, got, ok)
		}
	}
}

func TestReader_IsAtRiskOnlyIfItDoesNotKeepUp(t *testing.T) {
	const end = 200 * time.Second
	start := time.Unix(1e9, 0)
	ms := func(d time.Duration) int64 { return start.Add(d).UnixMilli() }
	live, manual := fsm.Group{Members: 1}, fsm.Group{CreatedAt: 1, GroupHeader: fsm.GroupHeader{EmptySince: 1}}
	stopped := fsm.Group{CreatedAt: 1, GroupHeader: fsm.GroupHeader{EmptySince: ms(end)}}
	for name, c := range map[string]struct {
		group           fsm.Group
		reads, receives int64 // offsets per look
		committed       time.Duration
		halfGone        bool
		want            string
	}{
		"it keeps up":                   {live, 10, 10, end, false, ""},
		"it catches up with old data":   {live, 20, 10, end, true, ""},
		"it is too slow for old data":   {live, 5, 10, end, true, "does not catch up"},
		"it commits one offset again":   {live, 0, 10, end, false, "no new offset for 3m20s"},
		"it has just stopped":           {stopped, 10, 10, end, false, "no members"},
		"it commits at checkpoints":     {manual, 10, 10, end - time.Minute, false, ""},
		"its offset was set, then left": {manual, 0, 0, 0, false, "no members"},
	} {
		var r reader
		offset, lag := int64(0), int64(1000)
		for passed := time.Duration(0); passed <= end; passed += readersEvery {
			r.observe(vtop.Offset(offset), lag, start.Add(passed))
			offset, lag = offset+c.reads, lag+c.receives-c.reads
		}
		got := r.whyAtRisk(&c.group, &fsm.GroupOffset{CommittedAt: ms(c.committed)}, expiry{halfGone: c.halfGone},
			start.Add(end))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestStatus_NamesEachGroupThatSuffers(t *testing.T) {
	w := newWorld(t)
	p := w.survey()
	p.Locals["n1"].Forecasts = []adminapi.Forecast{{Group: "billing", Topic: "orders", LeftMS: 5 * 3600_000, Lag: 1}}
	p.Locals["n2"].Forecasts = []adminapi.Forecast{{Group: "billing", Topic: "orders", LeftMS: 3 * 3600_000, Lag: 2},
		{Group: "a\x1b[2J; b", Topic: "orders", LeftMS: 1000}}
	p.Locals["n2"].Rebalances = []adminapi.LocalGroup{{Group: "audit", Rebalance: &adminapi.Rebalance{LastedMS: 70_000,
		WaitsFor: []adminapi.AwaitedMember{{ClientID: "app-7", ClientHost: "/10.0.0.7", Step: "join again"}}}}}
	var text string
	for _, c := range w.status(p).Causes {
		text += c.Message + "\n" + c.Hint + "\n"
	}
	for _, want := range []string{"group billing will lose unread records of orders in about 3 h: it is 3 records behind",
		`group audit has been rebalancing for 1m10s, and waits for client "app-7" on 10.0.0.7 to join again`,
		"restart that client", `group "a\x1b[2J; b" will lose`, "vtopctl group delete GROUP\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in:\n%s", want, text)
		}
	}
}
