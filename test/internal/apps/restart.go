package apps

import (
	"errors"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// Restart restarts a node as the manual says, and waits until the next one may stop.
func Restart(t testing.TB, c *harness.Cluster, n *harness.Node) {
	t.Helper()
	if code := n.Stop(time.Minute); code != 0 {
		t.Fatalf("%s exited with %d after SIGTERM, want 0", n.Name, code)
	}
	n.Start()
	n.WaitReady()
	next := c.Nodes[(n.Index+1)%len(c.Nodes)]
	c.Eventually(time.Minute, next.Name+" is safe to stop", func() error {
		if stdout, stderr, code := n.Ctl("node", "safe-to-stop", next.Name); code != 0 {
			return errors.New(stdout + stderr)
		}
		return nil
	})
}
