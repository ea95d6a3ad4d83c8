package topicconfig

import "testing"

func TestCompat_ReadsSettingsAndDefaults(t *testing.T) {
	if limit := BatchLimit(nil); limit != 1048588 || AppendTime(nil) {
		t.Errorf("defaults: limit %d, append time %t", limit, AppendTime(nil))
	}
	set := map[string]string{"max.message.bytes": "2000", "message.timestamp.type": "LogAppendTime"}
	if limit := BatchLimit(set); limit != 2000 || !AppendTime(set) {
		t.Errorf("%v: limit %d, append time %t", set, limit, AppendTime(set))
	}
}
