//go:build cluster

package bench

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// balanceRanges and balanceBytes are the data on three nodes when two more join.
	balanceRanges = 200
	balanceBytes  = 2 << 30
	// balanceShare is how far a node may be from an equal share of the bytes.
	balanceShare = 0.10
	// balanceReference is how long the client is measured before the nodes join. A p99 of a few seconds varies too much.
	balanceReference = time.Minute
	// balanceLimit ends a run that never balances.
	balanceLimit = 20 * time.Minute
)

// BenchmarkBalance adds two nodes to three that hold 200 ranges and 2 GB. It prints the time until each node has its
// share, how much the shares differ, and the latency of a synchronous client before and during balancing.
func BenchmarkBalance(b *testing.B) {
	for range b.N {
		balance(b)
	}
}

func balance(b *testing.B) {
	b.Helper()
	c := harness.Start(b, harness.Options{Nodes: 3, Balance: true})
	harness.Eventually(b, time.Minute, "topic", func() error {
		if _, errOut, code := c.Nodes[0].Ctl("topic", "create", "big", "--ranges", fmt.Sprint(balanceRanges),
			"--replicas", "3", "--config", "segment.bytes=1048576"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, errOut)
		}
		return nil
	})
	for written := 0; written < balanceBytes; written += 128 << 20 {
		produce(b, c.Bootstrap(), "big", 16<<10, 128<<20)
	}
	makeTopic(b, c.Bootstrap(), "sync", 1)
	waitIdle(b, c)
	began := time.Now()
	before50, before99 := clientLatency(b, c, func() bool { return time.Since(began) < balanceReference })

	joined := time.Now()
	for range 2 {
		c.AddNode().Start()
	}
	var status adminapi.BalanceStatus
	var asked time.Time
	during50, during99 := clientLatency(b, c, func() bool { return !balanced(b, c, joined, &asked, &status) })
	took := time.Since(joined)

	var total, worst float64
	for _, n := range status.Nodes {
		total += float64(n.Bytes)
	}
	for _, n := range status.Nodes {
		share := float64(n.Bytes) / (total / float64(len(status.Nodes)))
		worst = max(worst, share-1, 1-share)
		fmt.Printf("balance: %s holds %d replicas, %.0f MB, and is to lead %d ranges\n", n.Node, n.Replicas,
			float64(n.Bytes)/1e6, n.First)
	}
	ratio := during99.Seconds() / before99.Seconds()
	fmt.Printf("balance: two nodes joined three with %d ranges and %.0f MB of replicas: equal shares after %s; largest "+
		"difference from an equal share %.0f %% (aim %.0f %%); client p50 %.2f ms, p99 %.2f ms, before %.2f ms and %.2f ms: "+
		"ratio of p99 %.1f (aim 2)\n", balanceRanges, total/1e6, took.Round(time.Second), 100*worst, 100*balanceShare,
		millis(during50), millis(during99), millis(before50), millis(before99), ratio)
	b.ReportMetric(took.Seconds(), "s-to-balance")
	b.ReportMetric(ratio, "p99-ratio")
}

// waitIdle waits until the nodes have sealed what was written. That work would raise the latency before the balancing,
// and so hide its cost.
func waitIdle(b *testing.B, c *harness.Cluster) {
	c.Eventually(5*time.Minute, "idle nodes", func() error {
		unix.Sync()
		before := sumOfMetric(b, cpuSeries, c.Nodes...)
		time.Sleep(2 * time.Second)
		if used := sumOfMetric(b, cpuSeries, c.Nodes...) - before; used > 0.3 {
			return fmt.Errorf("the nodes used %.2f s of CPU in 2 s", used)
		}
		return nil
	})
}

// balanced checks, once per second, whether all five nodes have their share and no replica is moving.
func balanced(b *testing.B, c *harness.Cluster, joined time.Time, asked *time.Time,
	status *adminapi.BalanceStatus) bool {
	b.Helper()
	if time.Since(*asked) < time.Second {
		return false
	}
	*asked = time.Now()
	text, errOut, code := c.Nodes[0].Ctl("balance", "status", "-o", "json")
	var now adminapi.BalanceStatus
	if err := json.Unmarshal([]byte(text), &now); code != 0 || err != nil {
		b.Logf("balance status: exit %d: %s (%v)", code, errOut, err)
	}
	if time.Since(joined) > balanceLimit {
		b.Fatalf("no equal shares after %s: %+v", balanceLimit, now)
	}
	*status = now
	return len(now.Nodes) == 5 && len(now.Moves)+len(now.Repairs) == 0
}
