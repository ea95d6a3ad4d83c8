//go:build cluster

package cluster

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// vtopctl topic alter changes only the settings that it names, and none of them if one is invalid.
func TestTopicAlter_Settings(t *testing.T) {
	n := harness.Start(t, harness.Options{Nodes: 1}).Nodes[0]
	for _, step := range []struct {
		args string
		code int
		want string
	}{
		{"create orders --config segment.ms=60000", 0, "created"},
		{"alter orders --config retention.ms=1000", 0, "topic orders: retention.ms=1000,segment.ms=60000\n"},
		{"alter orders --delete-config segment.ms", 0, "topic orders: retention.ms=1000\n"},
		{"alter orders --config retention.ms=5 --config cleanup.policy=shred", 2, "allowed: a list of compact, delete"},
		{"alter orders --config min.insync.replicas=2", 2, "must not exceed the majority"},
		{"alter orders --delete-config retention", 2, `unknown key "retention": supported keys are`},
		{"alter orders --delete-config retention.ms --config retention.ms=5", 2, "can't both set and delete"},
		{"alter orders --config retention.ms=5 --replicas 1", 2, "run two commands"},
		{"describe orders", 0, "config retention.ms=1000\n"},
	} {
		out, errOut, code := n.Ctl(strings.Fields("topic " + step.args)...)
		if code != step.code || !strings.Contains(out+errOut, step.want) {
			t.Fatalf("topic %s: exit %d: %s%s\nwant exit %d and %q", step.args, code, out, errOut, step.code, step.want)
		}
	}
}
