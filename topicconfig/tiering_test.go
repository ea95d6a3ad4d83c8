package topicconfig

import (
	"strings"
	"testing"
	"time"
)

func settings(text string) map[string]string {
	config := map[string]string{}
	for setting := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(setting, "=")
		config[name] = value
	}
	return config
}

const tiered = "remote.storage.enable=true "

// The rules are those of Kafka's LogConfig.
func TestValidateTiered(t *testing.T) {
	for _, c := range []struct{ before, after, refusal string }{
		{tiered, tiered + "local.retention.ms=1000 local.retention.bytes=5", ""},
		{tiered, tiered + "cleanup.policy=", ""},
		{tiered, tiered + "retention.ms=-1 local.retention.ms=-1", ""},
		{tiered, tiered + "cleanup.policy=compact,delete", "compacted"},
		{tiered, tiered + "local.retention.ms=-1", "retention.ms=604800000"},
		{tiered, tiered + "retention.bytes=4 local.retention.bytes=5", "retention.bytes=4"},
		{tiered, tiered + "remote.log.copy.disable=true", ""},
		{tiered, tiered + "remote.log.copy.disable=true local.retention.ms=5", "set it to -2"},
		{tiered, "", "remote.log.delete.on.disable=true"},
		{tiered, "remote.log.delete.on.disable=true", ""},
		// Settings from before the topic had tiered records.
		{tiered + "local.retention.ms=-1", tiered + "local.retention.ms=-1 segment.ms=5", ""},
	} {
		err := ValidateTiered(settings(c.before), settings(c.after))
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("from %q to %q: got %v, want %q", c.before, c.after, err, c.refusal)
		}
	}
}

func TestParseTiering(t *testing.T) {
	const local = "local.retention.ms=1000 local.retention.bytes=5 "
	for text, want := range map[string]Tiering{
		local:          {false, -1, -1, false},
		tiered:         {true, -1, -1, false},
		tiered + local: {true, time.Second, 5, false},
		tiered + local + "cleanup.policy=compact":            {true, -1, -1, false},
		tiered + local + "remote.log.copy.disable=true":      {true, -1, -1, false},
		tiered + local + "remote.log.delete.on.disable=true": {true, time.Second, 5, false},
		local + "remote.log.delete.on.disable=true":          {false, -1, -1, true},
	} {
		if got := ParseTiering(settings(text)); got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}
