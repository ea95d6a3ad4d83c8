//go:build cluster

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// This build acknowledges small writes before they are in their segments, and needs no feature level for that. So each
// release must find them in the write journal of a killed node. There is no other replica that could hide a loss.
func TestWriteJournal_EveryReleaseOpensAKilledNode(t *testing.T) {
	for _, r := range release.Rolling() {
		t.Run(r.String(), func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 1, Bin: r.Binaries(t)})
			n := c.Nodes[0]
			ctl(t, n, "topic create ledger --ranges 20 --replicas 1", 0)
			startWith := func(bin string, flags ...string) {
				n.Bin, n.Extra = bin, flags
				n.Start()
				n.WaitReady()
			}
			n.Kill()
			startWith("", "--journal-size", "48MiB") // the release must take the size from the directory
			ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
				harness.LedgerOptions{Ranges: 20, Size: 500, InFlight: 100})
			ledger.WaitMore(10_000, patience)
			written := ledger.Stop(patience)
			n.Kill()
			before := segmentBytes(t, n)
			stdout, stderr, _ := n.Ctl(append([]string{"segment", "export"}, segmentFiles(n)...)...)
			if got := strings.Count(stdout, "\n"); got != len(written) {
				t.Errorf("segment export printed %d of %d records: %s", got, len(written), stderr)
			}
			startWith(r.Binaries(t))
			c.VerifyLedger("ledger", written)
			if after := segmentBytes(t, n); after <= before {
				t.Errorf("the segments had %d bytes and now have %d, so the journal was not needed", before, after)
			}
		})
	}
}

func segmentFiles(n *harness.Node) []string {
	files, _ := filepath.Glob(filepath.Join(n.Dir, "store", "ranges", "*", "*.log"))
	return files
}

func segmentBytes(t *testing.T, n *harness.Node) (bytes int64) {
	t.Helper()
	for _, file := range segmentFiles(n) {
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		bytes += info.Size()
	}
	return bytes
}
