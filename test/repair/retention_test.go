//go:build cluster

package repair

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// manyRepairs is how many replicas move under retention, over manyRanges ranges.
	manyRepairs = 50
	manyRanges  = 5
	// manyRate is an explicit rate. By default, repairs would yield to the producer, which uses all bandwidth.
	manyRate = "200MB/s"
)

// F1, F2: fifty repairs run while a producer writes at full speed and retention keeps less than one tail. Each repair
// seals the tail and must copy up to that point, because retention waits for it.
func TestRetention_FiftyRepairsReachTheSealedEnd(t *testing.T) {
	c, _ := withSpare(t, harness.Options{}, manyRanges,
		append([]string{"--config", "retention.bytes=1048576"}, smallSegments...)...)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: manyRanges, Size: 4096, InFlight: 256, PerSecond: harness.Unbounded})
	ledger.WaitMore(4*manyRanges*mib/4096, 60*time.Second)
	began, copied := time.Now(), int64(0)
	repairs := manyRepairs
	if testing.Short() {
		repairs = 3 * manyRanges
	}
	for round := range repairs / manyRanges {
		var runs []*harness.RepairRun
		for i := range int32(manyRanges) {
			dest, has := without(t, c, i), replicasOf(t, c, i)
			replaced := has[1+(round+int(i))%2]
			runs = append(runs, running(t, c).
				StartRepair(rangeName(i), "--node", dest.Name, "--replace", replaced.Name, "--seal-tail", "--max-rate", manyRate))
		}
		for i, run := range runs {
			job, stderr, code := run.Wait(90 * time.Second)
			if err := checkRepaired(job, stderr, code); err != nil {
				t.Fatalf("round %d, range %d: %v", round, i, err)
			}
			if job.SealedEnd <= 0 {
				t.Errorf("round %d, range %d: sealed end %d", round, i, job.SealedEnd)
			}
			copied += job.Bytes
		}
	}
	t.Logf("%d repairs in %s, %d MiB copied, %d records written meanwhile", repairs, time.Since(began).
		Round(time.Second), copied/mib, ledger.Count())
	acks := ledger.Stop(60 * time.Second)
	leases := waitRetentionIdle(t, c)
	starts, ends := map[int32]int64{}, map[int32]int64{}
	for _, l := range leases {
		starts[l.Range], ends[l.Range] = l.LogStart, l.HighWatermark
		if l.LogStart == 0 {
			t.Errorf("retention removed nothing from range %d, so the test proves nothing", l.Range)
		}
	}
	var kept []harness.Ack
	for _, a := range acks {
		if a.Offset >= starts[a.Range] {
			kept = append(kept, a)
		}
	}
	if err := harness.CheckLedger(kept, harness.ReadAll(t, c.Bootstrap(), "ledger", ends)); err != nil {
		t.Error(err)
	}
	if err := c.CompareReplicas(leases); err != nil {
		t.Error(err)
	}
	diskBack(t, c, 30*time.Second)
}

// waitRetentionIdle waits until all replicas have caught up and the log starts no longer move, so that the returned
// leases stay valid for the next read.
func waitRetentionIdle(t *testing.T, c *harness.Cluster) (leases []harness.Lease) {
	t.Helper()
	const looks = 4 // longer than one round of the leader's periodic work
	var before []int64
	still := 0
	c.Eventually(60*time.Second, "retention to become idle", func() error {
		leases = c.WaitCaughtUp("ledger", 60*time.Second)
		var starts []int64
		for _, l := range leases {
			starts = append(starts, l.LogStart)
		}
		if still++; !slices.Equal(starts, before) {
			before, still = starts, 0
		}
		if still < looks {
			time.Sleep(time.Second)
			return fmt.Errorf("log starts are %v", starts)
		}
		return nil
	})
	return leases
}

// diskBack waits until no node holds a removed file open.
func diskBack(t *testing.T, c *harness.Cluster, limit time.Duration) {
	t.Helper()
	c.Eventually(limit, "disk space to be released", func() error {
		for _, n := range c.Running() {
			if files, size := n.Unlinked(); files > 0 {
				return fmt.Errorf("%s holds %d removed files open, %d bytes", n.Name, files, size)
			}
		}
		return nil
	})
}

// underRetention starts a slow repair to the spare, then lowers retention to less than a twentieth of the records.
func underRetention(t *testing.T, c *harness.Cluster, spare *harness.Node) (run *harness.RepairRun, first uint64) {
	t.Helper()
	acks := fill(t, c, 1, 24*mib, 4096, 1)
	has := replicasOf(t, c, 0)
	sealed(t, c, 0, has[0], 20)
	run = has[0].StartRepair("ledger/0", "--node", spare.Name, "--replace", has[1].Name, "--seal-tail", "--max-rate",
		"2MiB/s")
	waitStep(t, c, 30*time.Second, transferring(spare))
	alter(t, c, "retention.bytes", "1048576")
	return run, after(acks)
}

// reclaimed writes some more and waits until retention has removed most of the records.
func reclaimed(t *testing.T, c *harness.Cluster, first uint64) (acks []harness.Ack, start int64) {
	t.Helper()
	acks = fill(t, c, 1, 4*mib, 4096, first)
	c.Eventually(60*time.Second, "retention", func() error {
		_, l := c.Holder("ledger", 0)
		if start = l.LogStart; start < 20*mib/4096 {
			return fmt.Errorf("log start is %d", start)
		}
		return nil
	})
	return acks, start
}

// F1: retention keeps the segments that a running repair still has to copy, and continues after the repair.
func TestRetention_WaitsForARepair(t *testing.T) {
	c, spare := withSpare(t, harness.Options{}, 1, smallSegments...)
	run, first := underRetention(t, c, spare)
	job, stderr, code := run.Wait(90 * time.Second)
	mustBeRepaired(t, job, stderr, code)
	if job.Bytes < 20*mib {
		t.Errorf("%d MiB were copied: retention did not wait for the rest", job.Bytes/mib)
	}
	_, start := reclaimed(t, c, first)
	t.Logf("%d MiB copied; then the log start moved to %d", job.Bytes/mib, start)
	diskBack(t, c, 30*time.Second)
}

// F1, I12: the destination is paused for longer than retention waits. The repair exits with code 1 and reports the
// deleted offsets. The replica becomes a voter from the new log start.
func TestRetention_OvertakesAStalledRepairAndNamesTheGap(t *testing.T) {
	c, spare := withSpare(t, harness.Options{Flags: []string{"--repair-hold", "5s"}}, 1, smallSegments...)
	run, first := underRetention(t, c, spare)
	spare.Pause()
	acks, start := reclaimed(t, c, first)
	diskBack(t, c, 30*time.Second)
	spare.Resume()
	job, stderr, code := run.Wait(90 * time.Second)
	if code != 1 || job.Outcome != adminapi.OutcomeGap || job.Gap <= 0 ||
		!strings.Contains(job.Cause, "retention reclaimed") || !strings.Contains(job.Cause, "no progress for 5s") ||
		!strings.Contains(stderr, job.Cause) {
		t.Errorf("retention did not wait: exit %d, %q, %+v; the log starts at %d", code, stderr, job, start)
	}
	t.Logf("exit %d: %s", code, strings.TrimSpace(stderr))
	c.Eventually(60*time.Second, "a voter from the new log start on", func() error {
		r, err := c.ReplicaOn("ledger", 0, spare)
		if err != nil || r.Role != "voter" || r.State != "following" && r.State != "leading" {
			return fmt.Errorf("replica is %+v (%w)", r, err)
		}
		return nil
	})
	leases := c.WaitCaughtUp("ledger", 60*time.Second)
	if err := c.CompareReplicas(leases); err != nil {
		t.Error(err)
	}
	c.LeadAt("ledger", 0, spare)
	_, lease := c.Holder("ledger", 0)
	var kept []harness.Ack
	for _, a := range acks {
		if a.Offset >= lease.LogStart {
			kept = append(kept, a)
		}
	}
	if err := harness.CheckLedger(kept,
		harness.ReadAll(t, c.Bootstrap(), "ledger", map[int32]int64{0: lease.HighWatermark})); err != nil {
		t.Error(err)
	}
}

// The destination of a repair dies permanently. Retention continues after a while. Cancelling removes the job and
// leaves the range unchanged.
func TestRetention_DoesNotWaitForADeadRepairer(t *testing.T) {
	c, spare := withSpare(t, harness.Options{Flags: []string{"--repair-hold", "5s"}}, 1, smallSegments...)
	run, first := underRetention(t, c, spare)
	spare.Kill()
	died := time.Now()
	_, start := reclaimed(t, c, first)
	diskBack(t, c, 30*time.Second)
	t.Logf("the log start moved to %d within %s of the death", start, time.Since(died).Round(time.Millisecond))
	leader := replicasOf(t, c, 0)[0]
	if _, errOut, code := leader.Ctl("repair", "cancel", "ledger/0"); code != 0 {
		t.Errorf("cancel: exit %d: %s", code, errOut)
	}
	if _, _, code := run.Wait(30 * time.Second); code != 1 {
		t.Errorf("vtopctl repair of a cancelled job: exit %d, want 1", code)
	}
	c.WaitInSync("ledger", 30*time.Second)
}
