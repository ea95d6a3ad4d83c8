//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// When a node with hundreds of leases dies, they move in batches. Idle ranges use almost no resources.
func TestIdle_HundredsOfRangesMoveInBatches(t *testing.T) {
	const ranges = 300
	c := harness.Start(t, harness.Options{Nodes: 3})
	created := time.Now()
	if out, errOut, code := c.Nodes[0].Ctl("topic", "create", "ledger", "--ranges", fmt.Sprint(ranges), "--replicas",
		"3"); code != 0 {
		t.Fatalf("exit %d: %s%s", code, out, errOut)
	}
	serving := func(limit time.Duration, dead *harness.Node) {
		t.Helper()
		c.Eventually(limit, "all ranges serving", func() error {
			leases, err := c.Leases("ledger")
			if err != nil {
				return err
			}
			bad := 0
			for _, l := range leases {
				if l.State != "serving" || dead != nil && l.Holder == dead.Name {
					bad++
				}
			}
			if bad > 0 || len(leases) != ranges {
				return fmt.Errorf("%d of %d ranges don't serve", bad, len(leases))
			}
			return nil
		})
	}
	serving(60*time.Second, nil)
	t.Logf("%d ranges serve %s after their creation began", ranges, time.Since(created).Round(time.Millisecond))
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: ranges, InFlight: ranges})
	ledger.WaitMore(2*ranges, 60*time.Second)
	victim := c.Nodes[0]
	killed := time.Now()
	victim.Kill()
	serving(60*time.Second, victim)
	t.Logf("all served by others %s after kill -9 of a node that held %d of them", time.Since(killed).
		Round(time.Millisecond), ranges/3)
	ledger.WaitMore(2*ranges, 60*time.Second)
	victim.Start()
	victim.WaitReady()
	c.WaitInSync("ledger", 90*time.Second)
	acks := ledger.Stop(60 * time.Second)
	idle(t, c)
	c.VerifyLedger("ledger", acks)
}

// The monitor thread of Go's runtime starts before main, and needs the larger timer slack most.
func TestIdle_EveryThreadHasTheLargerTimerSlack(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", c.Nodes[0].PID()))
	if err != nil {
		t.Skipf("cannot list the threads of vtopd: %v", err)
	}
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if errors.Is(err, fs.ErrPermission) {
			t.Skipf("reading the timer slack of another process needs CAP_SYS_NICE: %v", err)
		}
		if string(slack) != "1000000\n" {
			t.Errorf("thread %s has a timer slack of %q ns (error %v), want 1000000", thread.Name(), slack, err)
		}
	}
}

// idle logs the CPU and memory use of idle nodes.
func idle(t *testing.T, c *harness.Cluster) {
	t.Helper()
	const span = 5 * time.Second
	before := make([]float64, len(c.Nodes))
	for i, n := range c.Nodes {
		before[i], _ = n.Metric("process_cpu_seconds_total")
	}
	time.Sleep(span)
	for i, n := range c.Nodes {
		after, err := n.Metric("process_cpu_seconds_total")
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s idle with all ranges: %.1f %% of a processor, %d MB resident", n.Name,
			(after-before[i])/span.Seconds()*100, n.RSS()/1e6)
	}
}
