package topicconfig

import (
	"errors"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

func TestKeys_SortedAndDefaultsValid(t *testing.T) {
	if !sort.StringsAreSorted(Names()) {
		t.Fatalf("keys are not sorted, Lookup would miss some: %v", Names())
	}
	for _, k := range Keys() {
		if err := k.Check(k.Default); err != nil {
			t.Errorf("default of %s: %v", k.Name, err)
		}
		if k.Doc == "" {
			t.Errorf("%s has no documentation", k.Name)
		}
	}
}

func TestParseProduce_DoesNotAllocate(t *testing.T) {
	config := map[string]string{CleanupPolicy: "delete,compact", CompressionType: "zstd", ZstdLevel: "7", GzipLevel: "2",
		MaxMessageBytes: "2147483647", MaxDecompressedBytes: "5", TimestampBeforeMaxMs: "6"}
	want := Produce{MaxBatch: MaxBatchBytes, MaxRecord: 5, Keyed: true, BeforeMs: 6, AfterMs: 3600000, Compression: "zstd",
		Level: 7}
	var got Produce
	if n := testing.AllocsPerRun(10, func() { got = ParseProduce(config) }); n != 0 || got != want {
		t.Errorf("got %+v with %v allocations, want %+v", got, n, want)
	}
}

func TestValidateRecords_IsOnUnlessATopicOptsOut(t *testing.T) {
	optOut := map[string]string{ValidateRecords: "false"}
	if !ParseProduce(nil).ChecksRecords() || ParseProduce(optOut).ChecksRecords() {
		t.Error("records must be checked by default, and not after the opt-out")
	}
	if below, at := ValidateAt(1, optOut, 3), ValidateAt(2, optOut, 3); !errors.Is(below, ErrInvalid) || at != nil {
		t.Errorf("at level 1: %v; at level 2: %v", below, at)
	}
	if listed := Listed(optOut); len(Listed(nil)) != len(Keys()) || listed[len(listed)-1].Name != ValidateRecords {
		t.Error("the key must be listed only if it is set")
	}
}

func TestValidate(t *testing.T) {
	cases := []struct {
		name     string
		config   map[string]string
		replicas int
		want     string // part of the error; "" for none
	}{
		{"nothing set", nil, 3, ""},
		{"retention without limit", map[string]string{RetentionMs: "-1", RetentionBytes: "-1"}, 3, ""},
		{"retention below -1", map[string]string{RetentionMs: "-2"}, 3, "-1 for no limit"},
		{"not a number", map[string]string{SegmentBytes: "1g"}, 3, "allowed: 1048576 to 2147483647"},
		{"empty", map[string]string{SegmentBytes: ""}, 3, "allowed"},
		{"segment too small", map[string]string{SegmentBytes: "14"}, 3, "1048576"},
		{"compaction", map[string]string{CleanupPolicy: "compact"}, 3, ""},
		{"compaction and deletion", map[string]string{CleanupPolicy: " compact, delete"}, 3, ""},
		{"an unknown policy", map[string]string{CleanupPolicy: "compact,shred"}, 3, "a list of compact, delete"},
		{"a ratio that is no number", map[string]string{MinCleanableDirtyRatio: "NaN"}, 3, "0 to 1"},
		{"crossed lags", map[string]string{MinCompactionLagMs: "2", MaxCompactionLagMs: "1"}, 3, "must not exceed max."},
		{"unclean elections", map[string]string{UncleanLeaderElection: " TRUE"}, 3, "would lose acknowledged records"},
		{"throttled replicas", map[string]string{"leader.replication.throttled.replicas": "0:1, 1:2"}, 3, ""},
		{"all replicas throttled", map[string]string{"leader.replication.throttled.replicas": "*"}, 3, ""},
		{"a throttled number", map[string]string{"follower.replication.throttled.replicas": "7"}, 3, "PARTITION:BROKER"},
		{"recompression", map[string]string{CompressionType: "zstd"}, 3, ""},
		{"append time", map[string]string{MessageTimestampType: "LogAppendTime"}, 3, ""},
		{"some other time", map[string]string{MessageTimestampType: "logappendtime"}, 3, "only CreateTime, LogAppendTime"},
		{"unknown key", map[string]string{"flush": "1"}, 3, "unknown key \"flush\": supported keys are cleanup.policy"},
		{"insync up to the majority", map[string]string{MinInsyncReplicas: "2"}, 3, ""},
		{"insync above the majority", map[string]string{MinInsyncReplicas: "3"}, 3, "majority of 3 replicas, which is 2"},
		{"insync with unknown replicas", map[string]string{MinInsyncReplicas: "3"}, 0, ""},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			err := Validate(c.config, c.replicas)
			switch {
			case c.want == "" && err != nil:
				t.Fatal(err)
			case c.want != "" && (err == nil || !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want)):
				t.Fatalf("got %v, want ErrInvalid with %q", err, c.want)
			}
		})
	}
}

func TestParse_TakesWhatWasSet(t *testing.T) {
	got := Parse(map[string]string{RetentionMs: "1500", RetentionBytes: "7", SegmentMs: "9223372036854775807",
		SegmentBytes: "2097152", MaxMessageBytes: "100", MinInsyncReplicas: "2"})
	want := Config{RetentionTime: 1500 * time.Millisecond, RetentionBytes: 7, SegmentBytes: 2 << 20,
		SegmentAge: time.Duration(maxLong/int64(time.Millisecond)) * time.Millisecond, MaxMessageBytes: 100,
		MinInsyncReplicas: 2, Delete: true, DeleteRetention: 24 * time.Hour, MaxCompactionLag: millis(maxLong),
		MinDirtyRatio: 0.5}
	if got != want {
		t.Fatalf("got %+v\nwant %+v", got, want)
	}
}

func TestParse_IgnoresWhatAnotherVersionSet(t *testing.T) {
	if got := Parse(map[string]string{SegmentBytes: "huge", "new.key": "1"}); got != Parse(nil) {
		t.Fatalf("got %+v, want the defaults", got)
	}
}

func FuzzValidate(f *testing.F) {
	f.Add(RetentionMs, "-1")
	f.Add(MaxMessageBytes, "1")
	f.Add(MaxMessageBytes, "67108865")
	f.Add("x", "")
	f.Fuzz(func(t *testing.T, name, value string) {
		config := map[string]string{name: value}
		if Validate(config, 3) != nil {
			return
		}
		c := Parse(config)
		if c.MaxMessageBytes > MaxBatchBytes || c.SegmentBytes < 1<<20 || c.RetentionBytes < -1 || c.MinInsyncReplicas > 2 ||
			c.MinInsyncReplicas < 1 || c.MaxMessageBytes < 0 {
			t.Fatalf("%q=%q parsed to %+v", name, value, c)
		}
	})
}

// F6: a segment is closed early enough that retention does not keep many times the requested size or age.
func TestRoll_FollowsRetention(t *testing.T) {
	const mib, day = 1 << 20, 24 * time.Hour
	for _, c := range []struct {
		config map[string]string
		bytes  int64
		age    time.Duration
	}{
		{nil, 1024 * mib, 7 * day},
		{map[string]string{CleanupPolicy: "compact", RetentionBytes: "0", RetentionMs: "0"}, 1024 * mib, 7 * day},
		{map[string]string{CleanupPolicy: "compact", MaxCompactionLagMs: "2000"}, 1024 * mib, time.Second},
		{map[string]string{MaxCompactionLagMs: "2000"}, 1024 * mib, 7 * day},
		{map[string]string{RetentionBytes: "-1", RetentionMs: "-1"}, 1024 * mib, 7 * day},
		{map[string]string{RetentionBytes: "10485760", RetentionMs: "3600000"}, 10 * mib, time.Hour},
		{map[string]string{RetentionBytes: "10485760", SegmentBytes: "2097152", RetentionMs: "3600000", SegmentMs: "60000"},
			2 * mib, time.Minute},
		{map[string]string{RetentionBytes: "0", RetentionMs: "0"}, mib, 10 * time.Second},
		{map[string]string{RetentionMs: "1000", SegmentMs: "100"}, 1024 * mib, 100 * time.Millisecond},
	} {
		got := Parse(c.config)
		if got.RollBytes() != c.bytes || got.RollAge() != c.age {
			t.Errorf("%v: closed at %d bytes and %s, want %d and %s", c.config, got.RollBytes(), got.RollAge(), c.bytes, c.age)
		}
	}
}

func TestRollJitter_SpreadsRanges(t *testing.T) {
	c := Parse(map[string]string{SegmentMs: "10000", SegmentJitterMs: "60000"})
	seconds := map[time.Duration]bool{}
	for i := range int32(200) {
		r := vtop.Range{Index: i}
		jitter := c.RollJitter(r, 7)
		if jitter < 0 || jitter >= c.RollAge() || jitter != c.RollJitter(r, 7) || Parse(nil).RollJitter(r, 7) != 0 {
			t.Fatalf("range %d: jitter %s", i, jitter)
		}
		seconds[jitter.Truncate(time.Second)] = true
	}
	if len(seconds) != 10 {
		t.Errorf("segments close in %d of 10 seconds", len(seconds))
	}
}
