//go:build cluster

package backup

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// restoreOrders replaces the topic with its last point, which leaves a gap.
func restoreOrders(c *harness.Cluster) {
	c.T.Helper()
	var taken adminapi.Point
	c.Nodes[0].CtlJSON(&taken, "backup", "now")
	ctl(c, 0, "topic", "delete", "orders")
	ctl(c, 0, "restore", "--topic", "orders", "--point", taken.Name)
}

func TestGaps_ASealCountsOnlyRecords(t *testing.T) {
	c, _, _ := ordersInAPoint(t, 1)
	restoreOrders(c)
	produce(c, "orders", "f")
	contains(t, ctl(c, 0, "seal", "orders/0"), ", 1 record sealed")
}

// The second of two losses in quick succession leaves a gap that is too short to be recognized by its size.
func TestGaps_AnImportKnowsShortOnes(t *testing.T) {
	c, _, _ := ordersInAPoint(t, 1)
	for _, value := range []string{"f", "g"} {
		restoreOrders(c)
		produce(c, "orders", value)
	}
	standby := harness.Start(t, harness.Options{Nodes: 1})
	ctl(standby, 0, "import", "start", "old", "--from", c.Nodes[0].Kafka, "--topics", "orders", "--wait")
	wantCount(standby, "orders", 7)
}

func TestGaps_AreNoLagOfAnImport(t *testing.T) {
	const large = 30
	c, _, _ := ordersInAPoint(t, 1)
	for range large {
		value := make([]byte, 200<<10)
		rand.Read(value)
		writeKeyed(c, "large", string(value))
	}
	restoreOrders(c)
	produce(c, "orders", "f")
	ctl(c, 0, "group", "offsets", "reset", "billing", "orders", "--to", "latest")

	standby := harness.Start(t, harness.Options{Nodes: 1})
	ctl(standby, 0, "import", "start", "old", "--from", c.Nodes[0].Kafka, "--topics", "orders", "--max-rate", "64KiB/s")
	wantFew := func(what string, offsets int64) {
		t.Helper()
		if offsets < 1 || offsets > large+6 {
			t.Errorf("%s is %d, want 1 to %d", what, offsets, large+6)
		}
	}
	standby.Eventually(time.Minute, "a lag", func() error {
		var all adminapi.Imports
		standby.Nodes[0].CtlJSON(&all, "import", "status")
		for _, topic := range all.Imports[0].Topics {
			if lag := topic.Ranges[0].Lag; lag != adminapi.Unknown {
				wantFew("the lag", lag)
				return nil
			}
		}
		return fmt.Errorf("the status is %+v", all)
	})
	var move adminapi.ImportMove
	standby.Nodes[0].CtlJSON(&move, "import", "finish", "old", "--force", "--dry-run")
	wantFew("the loss of a forced cut-over", move.Topics[0].Ranges[0].Lag)
	wantFew("the lead of the group", move.Groups[0].Ahead)

	verdict := ctl(standby, 1, "import", "verify", "old", "--patience", "1s", "-o", "json")
	if !regexp.MustCompile(`"behind": [1-9]\d?,`).MatchString(verdict) {
		t.Errorf("want a copy that is a few offsets behind in:\n%s", verdict)
	}
}
