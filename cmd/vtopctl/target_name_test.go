package main

import (
	"strings"
	"testing"
)

func TestIsRisky(t *testing.T) {
	root := rootCommand()
	want := map[string]bool{"topic delete": true, "topic trim": true, "topic alter": true, "defaults alter": true,
		"group delete": true, "group offsets delete": true, "range recover": true, "node replace": true,
		"backup purge": true, "import finish": true, "restore": true, "drill leader-kill": true,
		"restore status": false, "status": false, "topic create": false, "group describe": false}
	for _, path := range riskyCommands {
		want[path] = true
	}
	for path, risky := range want {
		cmd, rest, err := root.Find(strings.Fields(path))
		if err != nil || len(rest) > 0 || isRisky(cmd) != risky {
			t.Errorf("%s: found %s (%v), risky %t, want %t", path, cmd.CommandPath(), err, isRisky(cmd), risky)
		}
	}
}
