//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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

// A disk that hangs may never return. So the node completes its segments before the watchdog ends it.
func TestDisk_HungJournalLeavesCompleteSegments(t *testing.T) {
	journal := harness.NewDisk(t, 128<<20)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: append([]string{"--journal-dir", journal.Dir}, steady...)})
	createTopic(t, c, "ledger", 1, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, Size: 100, InFlight: 8})
	ledger.WaitMore(3000, time.Minute)
	written, n := ledger.Stop(time.Minute), c.Nodes[0]
	defer freeze(t, journal)()
	c.Eventually(30*time.Second, "all records in a copy of the segments", func() error {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(filepath.Join(n.Dir, "store", "ranges"))); err != nil {
			return err
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*", "*.log"))
		stdout, stderr, _ := n.Ctl(append([]string{"segment", "export"}, files...)...)
		if got := strings.Count(stdout, "\n"); got != len(written) {
			return fmt.Errorf("it has %d of %d: %s", got, len(written), stderr)
		}
		return nil
	})
}

func TestDisk_WatchdogEndsAStopThatHangs(t *testing.T) {
	journal := harness.NewDisk(t, 128<<20)
	c := harness.Start(t, harness.Options{Nodes: 1,
		Flags: append([]string{"--journal-dir", journal.Dir}, append(slices.Clone(steady), "--disk-stall-limit", "12s")...)})
	n := c.Nodes[0]
	logged := func(message string) {
		c.Eventually(time.Minute, message, func() error {
			if !strings.Contains(n.Log(), message) {
				return errors.New("it is not logged")
			}
			return nil
		})
	}
	defer freeze(t, journal)()
	logged("disk is not responding")
	n.Signal(syscall.SIGTERM)
	logged("ending the process") // the kernel keeps it until the disk responds
}

// freeze makes all writes to a disk hang.
func freeze(t *testing.T, disk *harness.Disk) (thaw func()) {
	run := func(flag string) {
		if out, err := exec.Command("fsfreeze", flag, disk.Dir).CombinedOutput(); err != nil {
			t.Fatalf("fsfreeze %s: %v: %s", flag, err, out)
		}
	}
	run("--freeze")
	return func() { run("--unfreeze") }
}
