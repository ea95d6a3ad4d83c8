//go:build cluster

package cluster

import (
	"path/filepath"
	"testing"
	"time"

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
	disks[2].PowerCut()
	n[2].Kill()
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
