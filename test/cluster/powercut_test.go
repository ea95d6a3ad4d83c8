//go:build cluster

package cluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// onDisks starts nodes, each on an ext4 of its own whose power can be cut.
func onDisks(t *testing.T, nodes int, flags ...string) (*harness.Cluster, []*harness.Disk) {
	t.Helper()
	var disks []*harness.Disk
	for range nodes {
		disks = append(disks, harness.NewDisk(t, 2<<30))
	}
	c := harness.Start(t, harness.Options{
		Nodes: nodes, Flags: append(flags, steady...),
		Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
	})
	return c, disks
}

// The only node loses power while its write journal is on a second disk. It refuses to start without that disk, and
// with it has every acknowledged record (I1, I10).
func TestPowerCut_JournalOnASecondDisk(t *testing.T) {
	journal := harness.NewDisk(t, 128<<20)
	c, disks := onDisks(t, 1, "--journal-dir", journal.Dir)
	createTopic(t, c, "ledger", 4, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 4, Size: 100, InFlight: 8})
	n := c.Nodes[0]
	c.Eventually(time.Minute, "records in the write journal", func() error {
		files, _ := filepath.Glob(filepath.Join(journal.Dir, "*", "*.writes"))
		for _, file := range files {
			if data, _ := os.ReadFile(file); len(bytes.TrimRight(data, "\x00")) > 64<<10 {
				return nil
			}
		}
		return errors.New("not yet")
	})
	n.Kill()
	for _, d := range append(disks, journal) {
		d.PowerCut()
		d.Remount()
	}
	n.Extra = []string{"--journal-dir", t.TempDir()}
	n.Start()
	if code := n.WaitEnd(time.Minute); code == 0 || !strings.Contains(n.Log(), "accept-journal-loss") {
		t.Fatalf("without its journal, the node exited with %d:\n%s", code, n.LogTail(10))
	}
	n.Extra = nil
	n.Start()
	n.WaitReady()
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// Next to small writes, large ones are synced in pieces that end inside of batches. The only node loses power during
// them, so no other replica can hide a loss (I1).
func TestPowerCut_LargeWritesNextToSmallOnes(t *testing.T) {
	c, disks := onDisks(t, 1)
	createTopic(t, c, "small", 4, 1)
	createTopic(t, c, "large", 2, 1)
	small := harness.StartLedger(t, c.Bootstrap(), "small", harness.LedgerOptions{Ranges: 4, Size: 100, InFlight: 8})
	large := harness.StartLedger(t, c.Bootstrap(), "large", harness.LedgerOptions{Ranges: 2, Size: 300_000, InFlight: 32,
		PerSecond: 500, Client: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}})
	n := c.Nodes[0]
	for range 5 {
		small.WaitMore(20, time.Minute)
		large.WaitMore(100, time.Minute)
		disks[0].PowerOff(n)
		disks[0].Remount()
		n.Start()
		n.WaitReady()
	}
	largeWritten, smallWritten := large.Stop(time.Minute), small.Stop(time.Minute)
	c.VerifyLedger("large", largeWritten)
	c.VerifyLedger("small", smallWritten)
	t.Logf("%d torn writes were truncated", strings.Count(n.Log(), "truncating a torn write"))
}

// Small writes to many ranges share rounds, and reach their segments later. The only node loses power or is killed at
// different points of the journal's files (I1).
func TestPowerCut_SmallWritesToManyRanges(t *testing.T) {
	c, disks := onDisks(t, 1)
	createTopic(t, c, "ledger", 100, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 100, Size: 1000,
		InFlight: 500, PerSecond: 10_000, Client: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}})
	n := c.Nodes[0]
	for i := range 6 {
		if ledger.WaitMore(6000+4000*i, time.Minute); i%3 == 2 {
			n.Kill()
		} else {
			disks[0].PowerOff(n)
			disks[0].Remount()
		}
		n.Start()
		n.WaitReady()
	}
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// E2: two of five nodes are paused and fall behind, and one of the other three loses power. Then the two resume, and
// the two up-to-date nodes are paused. Every record that the three had acknowledged must survive.
func TestPowerCut_AndPausesMakeNoFork(t *testing.T) {
	c, disks := onDisks(t, 5, "--raft-heartbeat", "500ms")
	createTopic(t, c, "ledger", 2, 5)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 2, Size: 300, InFlight: 64})
	ledger.WaitMore(500, 60*time.Second)
	n := c.Nodes
	for _, behind := range n[:2] {
		behind.Pause()
	}
	ledger.WaitMore(2000, 90*time.Second)
	disks[2].PowerOff(n[2])
	for _, behind := range n[:2] {
		behind.Resume()
	}
	for _, knows := range n[3:] {
		knows.Pause()
	}
	disks[2].Remount()
	n[2].Start()
	ledger.WaitMore(2000, 90*time.Second)
	for _, knows := range n[3:] {
		knows.Resume()
	}
	c.WaitInSync("ledger", 90*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}
