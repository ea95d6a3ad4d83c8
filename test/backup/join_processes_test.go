//go:build cluster

package backup

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
)

// backUpTransactions commits a, c and e to the new topic "orders", and aborts b and d. Each spans two slices.
func backUpTransactions(c *harness.Cluster, s store) {
	createTopic(c, "orders", 1)
	cl := client(c, kgo.TransactionalID("shop"))
	for i, value := range strings.Fields("a b c d e") {
		must(0, cl.BeginTransaction())
		must(cl.ProduceSync(c.T.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).First())
		ctl(c, 0, "backup", "now")
		must(0, cl.EndTransaction(c.T.Context(), i%2 == 0))
	}
	backUpSettled(c, s)
}

func TestJoin_GivesTheSegmentThatTheLogSeals(t *testing.T) {
	dir := t.TempDir()
	c, s := startOn(t, dir), openStore(t, dir, 0)
	backUpTransactions(c, s)
	p := s.lastPoint()
	orders := p.Contents[0]
	m, _, err := archive.Join(t.Context(), s, p.Cluster, vtop.Range{Topic: orders.ID}, orders.Ranges[0].Objects)
	must(0, err)
	contains(t, ctl(c, 0, "drill", "restore"), " 2 0 equal") // two roots, and no offsets
	ctl(c, 0, "seal", "orders/0")
	contains(t, ctl(c, 0, "segment", "list", "orders/0", "-o", "json"), hex.EncodeToString(m.Root[:]))
}

// All nodes die after they have adopted the joined range, so the next Raft leader must ask them for its roots.
func TestJoin_SurvivesCrashes(t *testing.T) {
	s3 := faultys3.Start(t)
	source := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, s3.URL)})
	s := openStore(t, s3.HealthyURL, 0)
	writeTopic(source, "slow", "s")
	takePoints(source, 1)
	slow := s.lastKey("slow")
	produce(source, "slow", "t") // the plan reads the last slice
	backUpTransactions(source, s)
	destroy(source)

	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, s3.URL)})
	_, release := hold(t, s3, "GET .*/"+slow)
	ctl(c, 0, "restore", "--from", s3.URL, "--no-wait")
	for _, n := range c.Nodes {
		c.Eventually(limit, "an adopted replica", func() error {
			found := must(filepath.Glob(filepath.Join(n.Dir, "*", layout.RangesDir, "*")))
			return unless(len(found) == 1, fmt.Sprint(n.Name, " has ", found))
		})
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	release()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	ctl(c, 0, "restore", "status", "--wait")
	wantCommitted(c, "orders", "a c e")
	c.Eventually(limit, "two segments of each topic on each node", func() error {
		out, _, _ := c.Nodes[0].Ctl("scrub")
		return unless(strings.Contains(out, "12 ok, 0 bad, 0 unknown"), out)
	})
	takePoints(c, 1)
	// The old records are recognised only by a root that both clusters have.
	keys := privateFile(t, credentialsText(keySecret))
	eventuallyCtl(c, c.Nodes[0], "backup", "safe-to-delete", "--stopped", "--store-credentials", keys)
}
