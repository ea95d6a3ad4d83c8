//go:build cluster

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// killedStore is the directory store/ of a killed node, whose latest records are only in the write journal.
type killedStore struct {
	t    *testing.T
	node *harness.Node
	dir  string
}

func (k killedStore) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k killedStore) find(pattern string) []string {
	k.t.Helper()
	files, _ := filepath.Glob(filepath.Join(k.dir, pattern))
	if len(files) == 0 {
		k.t.Fatalf("%s has no %s", k.dir, pattern)
	}
	return files
}

// wantExport checks the number of printed records, or with a message, that the command says that some are missing.
func (k killedStore) wantExport(files []string, records, code int, message string) {
	k.t.Helper()
	stdout, stderr, got := k.node.Ctl(append([]string{"segment", "export"}, files...)...)
	if lines := strings.Count(stdout, "\n"); got != code || !strings.Contains(stderr, message) || lines == 0 ||
		(lines == records) != (message == "") {
		k.t.Errorf("export %v: %d of %d records, exit code %d, %q; want %d and %q", files, lines, records, got, stderr,
			code, message)
	}
}

// The tools print each record of a killed node once, or say that some are missing.
func TestDamage_ToolsOnAKilledNode(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: steady})
	createTopic(t, c, "ledger", 1, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, Size: 500, InFlight: 8})
	ledger.WaitMore(2000, time.Minute)
	records, n := len(ledger.Stop(time.Minute)), c.Nodes[0]
	for range 2 { // the ledger's last write may have caused a sync of the segment
		produce := n.CtlCommand("topic", "produce", "ledger")
		produce.Stdin = strings.NewReader("last\n")
		if out, err := produce.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		records++
	}
	time.Sleep(3 * time.Second) // for the durable mark
	n.Kill()
	k := killedStore{t, n, filepath.Join(n.Dir, "store")}
	replica, segments, away := k.find("ranges/*")[0], k.find("ranges/*/*.log"), filepath.Join(n.Dir, "away")

	k.must(os.Symlink(replica, filepath.Join(n.Dir, "link")))
	k.wantExport(k.find("../link/*.log"), records, 0, "")

	for _, file := range []string{k.find("0.writes")[0], k.find("writes.state")[0]} {
		k.must(os.Rename(file, away))
		k.wantExport(segments, records, 3, "are missing")
		if stdout, _, code := n.Ctl("segment", "verify", n.Dir, "-o", "json"); code != 3 ||
			!strings.Contains(stdout, "are missing") {
			t.Errorf("verify without %s: exit code %d, want 3: %s", file, code, stdout)
		}
		k.must(os.Rename(away, file))
	}

	k.must(os.Rename(replica, away))
	n.Start()
	n.WaitReady()
	c.Eventually(time.Minute, "the next step in the hint of a recovery", func() error {
		_, stderr, _ := n.Ctl("range", "recover", "ledger/0", "--from", n.Name, "--dry-run")
		if !strings.Contains(stderr, "the replica is lost") {
			return errors.New(stderr)
		}
		return nil
	})
	n.Stop(time.Minute)
	moved, salvaged := k.find("../away/*.log"), k.find("aside/write-journal/*/*.log")
	k.wantExport(moved, records, 0, "not in a data directory")
	k.wantExport(append(moved, salvaged...), records, 0, "")
	k.must(os.Rename(away, replica))
	k.wantExport(segments, records, 0, "")
	k.wantExport(append(segments, salvaged...), records, 0, "")
	if _, stderr, code := n.Ctl("segment", "verify", n.Dir); code != 0 || stderr != "" {
		t.Errorf("verify of complete files: exit code %d: %s", code, stderr)
	}
}
