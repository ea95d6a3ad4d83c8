//go:build cluster

package upgrade

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var format1File = flag.String("record-format1", "", "write cluster/internal/migrate/testdata/node.zip to this path")

// This records the data directory for the tests of package migrate: one of three nodes of release 0.1 after a
// kill. recorded.json has state hashes that the node reported, before and after its snapshot.
func TestFormat1_RecordDirectory(t *testing.T) {
	if *format1File == "" {
		t.Skip("it only records test data, if -record-format1 is set")
	}
	c := startRelease(t, release.All[0], harness.Options{})
	n := c.Nodes[0]
	var hashes []adminapi.StateHash
	recordHash := func() {
		var hash adminapi.StateHash
		c.must(n.Get("/v1/local/state-hash?index=0&wait_ms=1000", &hash))
		hashes = append(hashes, hash)
	}
	c.createTopic("orders", 2, 3, "retention.ms=-1")
	c.produce("orders", 0, 100, 30, kgo.NoCompression())
	c.ctlOn(n, "seal", "orders/0")
	c.LeadAt("orders", 0, c.Nodes[1])
	c.produce("orders", 0, 50, 30, kgo.NoCompression())
	c.createTopic("deleted", 1, 1)
	c.ctlOn(n, "topic", "delete", "deleted")
	recordHash()

	// The release takes a snapshot within a minute after 8192 entries.
	var writers errgroup.Group
	for range 32 {
		admin, ctx := c.admin()
		writers.Go(func() (err error) {
			for i := 0; i < 8192/32 && err == nil; i++ {
				_, err = admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
					Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("billing")}},
					Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: float64(1e6 + i)}},
				}})
			}
			return err
		})
	}
	c.must(writers.Wait())
	c.commit("reporting", "orders", 1, 7, "")
	c.waitForSnapshot(n)
	c.commit("billing", "orders", 2, 42, "some metadata")
	c.createTopic("vtop.audit", 1, 3)
	c.produce("vtop.audit", 0, 20, 30, kgo.NoCompression())
	c.WaitCaughtUp("", storedLimit)
	recordHash()
	n.Kill()

	recorded, err := json.MarshalIndent(hashes, "", "  ")
	c.must(errors.Join(err, os.WriteFile(filepath.Join(n.Dir, "recorded.json"), recorded, 0o600)))
	file, err := os.Create(*format1File)
	c.must(err)
	out := zip.NewWriter(file)
	c.must(errors.Join(out.AddFS(os.DirFS(n.Dir)), out.Close(), file.Close()))
}
