//go:build cluster

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

func TestStatus_ReportsAFailingJournal(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "journal")
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: append([]string{"--journal-dir", dir}, steady...)})
	reported := func() error { return hasProblem(c, "journal_failing", "write journal on "+c.Nodes[0].Name) }
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	c.Eventually(60*time.Second, "journal_failing in status", reported)
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	c.Eventually(60*time.Second, "the end of journal_failing", func() error {
		if reported() == nil {
			return errors.New("it is still reported")
		}
		return nil
	})
}
