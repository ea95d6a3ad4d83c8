package imports

import (
	"maps"
	"strings"
	"testing"
)

func TestSettings_FollowTheSourceAndNotTheDefaults(t *testing.T) {
	type values = map[string]string
	at, err := SourceSettings(values{"cleanup.policy": "delete", "retention.ms": "-1", "segment.bytes": "100",
		"min.insync.replicas": "3", "remote.storage.enable": "true", "compression.type": "producer",
		"message.timestamp.after.max.ms": "3600000"})
	got := InitialSettings(at, values{"cleanup.policy": "compact", "compression.type": "zstd"})
	want := values{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
		"delete.retention.ms": "86400000", "segment.bytes": "1048576", "compression.type": "producer"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
	got = ChangedSettings(at, values{"segment.bytes": "1048576"})
	if !maps.Equal(got, values{"retention.ms": "604800000"}) {
		t.Errorf("after a reset at the source, got %v", got)
	}
	for _, bad := range []values{nil, {"cleanup.policy": "archive", "retention.ms": "1"}} {
		if _, err := SourceSettings(bad); err == nil || !strings.Contains(err.Error(), "cleanup.policy") {
			t.Errorf("%v: got %v", bad, err)
		}
	}
}

func TestSourceSettings_TranslatesOtherVersionsAndBrokers(t *testing.T) {
	const after, before, difference = "message.timestamp.after.max.ms=", "message.timestamp.before.max.ms=",
		"message.timestamp.difference.max.ms="
	const usual = after + "3600000 "
	for there, want := range map[string]string{
		"":                 after + never,
		difference + never: after + never,
		difference + "5":   after + "5 " + before + "5",
		difference + "5 " + after + "7 " + before + never:   after + "7 " + before + "5",
		usual + "delete.retention.ms=-1":                    "delete.retention.ms=" + never,
		usual + "segment.ms=-1 max.compaction.lag.ms=-1":    "segment.ms=" + never,
		usual + "retention.ms=-2 retention.bytes=-5":        "retention.ms=-1 retention.bytes=-5",
		usual + "segment.bytes=4294967296 segment.ms=0":     "segment.bytes=2147483647 segment.ms=1",
		usual + "min.cleanable.dirty.ratio=-1":              "",
		usual + "cleanup.policy=none compression.type=none": "cleanup.policy= compression.type=uncompressed",
	} {
		got, err := SourceSettings(settingsOf("cleanup.policy=delete retention.ms=604800000 " + there))
		if err != nil || !maps.Equal(got, settingsOf(want)) {
			t.Errorf("%s: got %v and %v, want %s", there, got, err, want)
		}
	}
}
