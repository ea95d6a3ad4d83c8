//go:build cluster

package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// The store recovers before the metadata is loaded. Its messages still name the topic.
func TestLogs_NameTheRangeDuringStartup(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	createTopic(t, c, "ledger", 1, 1)
	c.WaitCaughtUp("ledger", time.Minute)
	n := c.Nodes[0]
	dir := rangeDir(t, c, n)
	n.Stop(time.Minute)
	if err := os.WriteFile(filepath.Join(dir, "stray"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n.Start()
	n.WaitReady()
	if !regexp.MustCompile(`ignoring an unknown file.* range="?ledger/0`).MatchString(n.Log()) {
		t.Errorf("the warning about the unknown file does not name ledger/0:\n%s", n.LogTail(40))
	}
}
