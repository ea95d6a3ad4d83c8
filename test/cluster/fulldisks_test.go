//go:build cluster

package cluster

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// saysSoon waits until the output of a command matches all patterns, whatever its exit code and its line breaks.
func saysSoon(t *testing.T, n *harness.Node, command string, patterns ...string) {
	t.Helper()
	harness.Eventually(t, 90*time.Second, command+" on "+n.Name, func() error {
		out, errOut, _ := n.Ctl(strings.Fields(command)...)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(out+errOut), " ")) {
				return fmt.Errorf("no %q in:\n%s%s", pattern, out, errOut)
			}
		}
		t.Logf("%s on %s:\n%s%s", command, n.Name, out, errOut)
		return nil
	})
}

// E9: an operator follows what vtopctl says when all disks are full, and each step works.
func TestDisk_AllFullAndTheAdviceWorks(t *testing.T) {
	var disks []*harness.Disk
	for range 3 {
		disks = append(disks, harness.NewDisk(t, 160<<20))
	}
	c := harness.Start(t, harness.Options{
		Nodes: 3, Flags: append([]string{"--disk-reserve", "32MiB"}, steady...),
		Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
	})
	n1, n2, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	createTopic(t, c, "ledger", 1, 3)
	createTopic(t, c, "bulk", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 8, PerSecond: 50})
	ledger.WaitMore(20, 30*time.Second)
	bulk := harness.StartLedger(t, c.Bootstrap(), "bulk",
		harness.LedgerOptions{Ranges: 1, Size: 64 << 10, InFlight: 32, PerSecond: 200})
	saysSoon(t, n1, "status", `Delete topics, or add space on `, `Largest topics there: bulk \(\d+ MiB\), ledger`)

	// All records of bulk are in its open segment.
	saysSoon(t, n1, "topic alter bulk --config retention.bytes=1MiB --yes", "retention.bytes")
	ledger.WaitMore(200, 90*time.Second)
	bulk.Stop(60 * time.Second)
	saysSoon(t, n1, "status", "No problems")

	// The first restart uses up the space that is reserved for it.
	free := make([]func(), len(disks))
	for round := range 2 {
		for i, n := range c.Nodes {
			n.Kill()
			free[i] = disks[i].FillUp()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		if round == 0 {
			c.WaitReady()
		}
	}
	advice := func(n *harness.Node) string {
		return `free 8.0 MiB \(8388608 bytes\) on the file system of ` + regexp.QuoteMeta(n.Dir)
	}
	saysSoon(t, n1, "status", advice(n1))
	saysSoon(t, n2, "topic delete bulk", advice(n2), "a majority of the nodes")
	if !regexp.MustCompile(advice(n2)).MatchString(n2.Log()) {
		t.Errorf("the log does not say what to free: %s", n2.LogTail(5))
	}
	for i, n := range c.Nodes[:2] {
		n.Pause() // it must not find more space than it has asked for
		free[i]()
		disks[i].Fill(8 << 20)
		n.Resume()
		if n == n1 {
			saysSoon(t, n1, "status", "Free disk space on n2 or n3", advice(n3))
		}
	}
	saysSoon(t, n1, "topic delete bulk", "deleted")
	saysSoon(t, n1, "status --all", advice(n3), `n3 [^*]*unfit[^*]* full`)
	for _, f := range free {
		f()
	}
	ledger.WaitMore(20, 120*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}
