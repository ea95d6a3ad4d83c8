//go:build cluster

package cluster

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/harness"
)

// F6: forty ranges retain 1 MiB each, and none fills a segment of the default size. The disk has room for less than
// half of all writes. It must never fill up, and all records within retention must remain.
func TestDisk_ManySmallRangesStayWithinTheirRetention(t *testing.T) {
	const ranges, kept, record, perRange = 40, 1 << 20, 60 << 10, 120
	disk := harness.NewDisk(t, (256+24)<<20) // a node keeps 24 MiB for itself: raft.db's reserve and start-reserve
	c := harness.Start(t, harness.Options{
		Nodes: 1, Flags: append([]string{"--disk-reserve", "16MiB"}, steady...),
		Dir: func(int) string { return filepath.Join(disk.Dir, "data") },
	})
	createTopic(t, c, "ledger", ranges, 1, "--config", fmt.Sprint("retention.bytes=", kept))
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: ranges, Size: record, InFlight: 64, PerSecond: 600})
	const parts = 4 // wait for retention after each part, in case the machine is busy
	for range parts {
		ledger.WaitMore(ranges*perRange/parts, 60*time.Second)
		if err := ledger.Pause(2 * time.Minute); err != nil {
			t.Fatal(err)
		}
		waitRetention(t, c, kept, record)
		ledger.Resume()
	}
	acks := ledger.Stop(60 * time.Second)
	if err := hasProblem(c, "disk_full", c.Nodes[0].Name); err == nil {
		t.Error("the disk is full of records beyond retention")
	}
	if refused, err := c.Nodes[0].Metric("vtop_batches_refused_no_space_total"); err != nil || refused > 0 {
		t.Errorf("%.0f batches were refused because the disk was full (%v)", refused, err)
	}
	var st unix.Statfs_t
	if err := unix.Statfs(disk.Dir, &st); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d MiB written, %d MiB of the disk used", ranges*perRange*record>>20,
		(int64(st.Blocks)-int64(st.Bfree))*st.Bsize>>20)
	ends := waitRetention(t, c, kept, record)
	read := harness.ReadAll(t, c.Bootstrap(), "ledger", ends)
	// Retention may have moved the log starts during the read.
	if err := harness.CheckLedger(acks, read, c.WaitCaughtUp("ledger", 60*time.Second)...); err != nil {
		t.Error(err)
	}
	t.Logf("%d records acknowledged, %d read", len(acks), len(read))
}

// waitRetention waits until each range of ledger has at least kept bytes, but not much more. It returns the end
// offsets.
func waitRetention(t *testing.T, c *harness.Cluster, kept, record int64) map[int32]int64 {
	t.Helper()
	ends := map[int32]int64{}
	c.Eventually(2*time.Minute, "retention on all ranges", func() error {
		for _, l := range c.WaitCaughtUp("ledger", 60*time.Second) {
			ends[l.Range] = l.HighWatermark
			left := (l.HighWatermark - l.LogStart) * record
			if l.LogStart > 0 && left < kept {
				t.Fatalf("%s/%d has %d bytes from %d to %d, want at least %d", l.Topic, l.Range, left, l.LogStart,
					l.HighWatermark, kept)
			}
			if left > 3*kept {
				return fmt.Errorf("%s/%d has %d bytes, want %d and not much more", l.Topic, l.Range, left, kept)
			}
		}
		return nil
	})
	return ends
}
