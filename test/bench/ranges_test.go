//go:build cluster

package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkCostRanges measures how long three nodes take to create 10,000 ranges, and how much CPU they use afterwards
// without clients. The references are a topic of 100 ranges, and the empty cluster.
func BenchmarkCostRanges(b *testing.B) {
	for range b.N {
		c := harness.Start(b, harness.Options{Nodes: 3, Balance: true})
		fmt.Printf("\nidle, empty:         %s\n", idleShares(b, c, "idle-empty"))
		fmt.Printf("create 100 ranges:    %s\n", timeCreation(b, c, "few", 100, 100))
		stop := profile(b, c, "create")
		fmt.Printf("create 10,000 ranges: %s (aim 15 s, one grant each)\n", timeCreation(b, c, "many", 10_000, 10_100))
		stop()
		time.Sleep(5 * time.Second) // the first floors are reported
		fmt.Printf("idle, 10,100 ranges: %s (aim 2 %%)\n", idleShares(b, c, "idle"))
	}
}

// timeCreation creates a topic, and waits until the cluster has total ranges with a leader and two followers.
func timeCreation(b *testing.B, c *harness.Cluster, topic string, ranges int32, total float64) string {
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	began, cpu := time.Now(), sumOfMetric(b, cpuSeries, c.Nodes...)
	if _, err := kadm.NewClient(client).CreateTopic(b.Context(), ranges, 3, nil, topic); err != nil {
		b.Logf("the request to create topic %s failed, but its ranges may still start: %v", topic, err)
	}
	for sumOfMetric(b, `vtop_ranges{role="following"}`, c.Nodes...) < 2*total {
		if time.Since(began) > 3*time.Minute {
			b.Fatalf("the ranges of topic %s did not start", topic)
		}
		time.Sleep(time.Since(began) / 20)
	}
	took, grants := time.Since(began), 0
	for _, n := range c.Nodes {
		grants += strings.Count(n.Log(), "lease granted: range="+topic+"/")
	}
	cpu = sumOfMetric(b, cpuSeries, c.Nodes...) - cpu
	return fmt.Sprintf("%.2f s, %.1f s of CPU, %d grants", took.Seconds(), cpu, grants)
}

const cpuSeries = "process_cpu_seconds_total"

func sumOfMetric(b *testing.B, series string, nodes ...*harness.Node) (sum float64) {
	for _, n := range nodes {
		value, err := n.Metric(series)
		if err != nil {
			b.Fatal(err)
		}
		sum += value
	}
	return sum
}

// idleShares returns the share of a core that each node uses in ten seconds, including one scrape of its metrics.
func idleShares(b *testing.B, c *harness.Cluster, name string) string {
	const period = 10 * time.Second
	profile(b, c, name)()
	leader, before := c.RaftLeader(), map[*harness.Node]float64{}
	for _, n := range c.Nodes {
		before[n] = sumOfMetric(b, cpuSeries, n)
	}
	time.Sleep(period)
	var shares []string
	for _, n := range c.Nodes {
		share := fmt.Sprintf("%.1f %%", 100*(sumOfMetric(b, cpuSeries, n)-before[n])/period.Seconds())
		if n == leader {
			share += " (Raft leader)"
		}
		shares = append(shares, share)
	}
	return strings.Join(shares, ", ") + " of a core"
}
