package imports

import (
	"maps"
	"strings"
	"testing"
)

func TestSettings_FollowTheSourceAndNotTheDefaults(t *testing.T) {
	type values = map[string]string
	at, err := SourceSettings(values{"cleanup.policy": "delete", "retention.ms": "-1", "segment.bytes": "100",
		"min.insync.replicas": "3", "remote.storage.enable": "true", "compression.type": "producer"})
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
