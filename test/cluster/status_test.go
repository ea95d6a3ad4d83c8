//go:build cluster

package cluster

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// ctlPrints runs vtopctl until its output matches a pattern.
func ctlPrints(t *testing.T, n *harness.Node, pattern string, args ...string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	harness.Eventually(t, 90*time.Second, "output that matches "+pattern, func() error {
		out, errOut, _ := n.Ctl(args...)
		if !want.MatchString(out + errOut) {
			return fmt.Errorf("vtopctl %v:\n%s%s", args, out, errOut)
		}
		t.Logf("vtopctl %v:\n%s%s", args, out, errOut)
		return nil
	})
}

// The first line of the status says what to do as one node after another is killed.
func TestStatus_FirstLineNamesTheNodesToStart(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "orders", 2, 3)
	asked := c.Nodes[0]
	ctlPrints(t, asked, "^All ranges take writes. No problems\n", "status")
	ctlPrints(t, asked, "(?s)^range +orders/0.*range +orders/1", "lease", "show", "orders")
	ctlPrints(t, asked, "^RANGE.*\n$", "lease", "list", "--unavailable")
	ctlPrints(t, asked, "n9. not found", "lease", "list", "--node", "n9")
	c.Nodes[2].Kill()
	ctlPrints(t, asked, "^All ranges take writes. Degraded: n3 is down. Start n3\n", "status")
	c.Nodes[1].Kill()
	ctlPrints(t, asked, "^2 ranges take no writes: Raft has no majority without n2 or n3. Start one of them\n", "status")
	ctlPrints(t, asked, "range_no_majority: orders/1", "status", "--all")
	ctlPrints(t, asked, "(?s)orders/1.*needs n2 or n3", "lease", "list", "--unavailable", "--node", "n2")
}
