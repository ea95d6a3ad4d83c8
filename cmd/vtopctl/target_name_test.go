package main

import (
	"maps"
	"strings"
	"testing"
)

func TestRiskOf(t *testing.T) {
	want := map[string]risk{"topic delete": loses, "topic trim": loses, "group delete": loses,
		"group offsets delete": loses, "range recover": loses, "node replace": loses, "backup purge": loses,
		"import finish": loses, "restore cancel": loses, "drill leader-kill": loses,
		"status": harmless, "topic create": harmless, "group describe": harmless}
	maps.Copy(want, risks) // each of them must be a command
	for path, r := range want {
		cmd, rest, err := rootCommand().Find(strings.Fields(path))
		if err != nil || len(rest) > 0 || riskOf(cmd) != r {
			t.Errorf("%s: found %s (%v) with risk %d, want %d", path, cmd.CommandPath(), err, riskOf(cmd), r)
		}
		if cmd.Flags().Set("dry-run", "true") == nil && riskOf(cmd) != harmless {
			t.Errorf("%s --dry-run is not harmless", path)
		}
	}
}
