package imports

import (
	"fmt"
	"strings"
	"testing"
)

func settingsOf(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		out[name] = value
	}
	return out
}

func wantDifference(t *testing.T, input string, got []Difference, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%s: got %v, want %q", input, got, want)
	}
}

func TestBrokerDifferences_NameOnlyWhatApplicationsNotice(t *testing.T) {
	here := settingsOf("offsets.retention.minutes=10080 log.retention.ms=604800000 group.min.session.timeout.ms=6000 " +
		"auto.create.topics.enable=true log.message.timestamp.after.max.ms=3600000")
	for there, want := range map[string]string{
		"offsets.retention.minutes=1440":                  "",
		"offsets.retention.minutes=43200":                 "--offsets-retention",
		"group.min.session.timeout.ms=1000":               "shorter session",
		"auto.create.topics.enable=false":                 "--auto-create-topics",
		"log.retention.hours=168":                         "",
		"log.retention.hours=-1":                          "log.retention.ms=-1",
		"log.retention.hours=720 log.retention.minutes=5": "",
		"log.message.timestamp.difference.max.ms=7200000": "after.max.ms=7200000",
	} {
		wantDifference(t, there,
			BrokerDifferences(settingsOf("log.message.timestamp.difference.max.ms=1000 "+there), here), want)
	}
}

func TestTopicDifferences_EndWhenRetentionIsRaised(t *testing.T) {
	for _, c := range [][3]string{
		{"", "", ""},
		{"retention.bytes=2000000", "retention.bytes=2000000", "a segment more"},
		{"retention.bytes=2000000", "retention.bytes=-1", ""},
		{"retention.ms=3600000", "retention.ms=3600000", "a segment more"},
		{"retention.ms=3600000 cleanup.policy=compact", "retention.ms=3600000 cleanup.policy=compact", ""},
		{"retention.ms=-1", "retention.ms=3600000 cleanup.policy=compact,delete", "compaction removes"},
		{"max.message.bytes=100000000", "", "64 MiB"},
	} {
		wantDifference(t, c[0], TopicDifferences(settingsOf(c[0]), settingsOf(c[1])), c[2])
	}
}
