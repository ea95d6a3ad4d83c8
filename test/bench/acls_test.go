//go:build cluster

package bench

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkACLs compares enforced ACLs with none. It switches one cluster back and forth, because two clusters differ
// by more than the ACLs cost. Each round measures both modes in random order, and yields one ratio per workload.
func BenchmarkACLs(b *testing.B) {
	const pairs = 41
	c := harness.Start(b, harness.Options{Nodes: 3})
	createACLs(b, c)
	makeTopic(b, c.Bootstrap(), "bench-sync", 1)
	write := startProducer(b, c.Bootstrap(), "bench-sync")
	workloads := []string{"pipelined producer", "consumer", "synchronous producer"}
	ratios := make([][]float64, len(workloads))
	for round := range pairs {
		var speeds [2][]float64
		for _, mode := range rand.Perm(2) {
			c.MustCtl("acl", []string{"disable", "enforce"}[mode], "--yes")
			topic := fmt.Sprintf("bench-%d-%d", round, mode)
			makeTopic(b, c.Bootstrap(), topic, ranges)
			produced, consumed := produce(b, c.Bootstrap(), topic, 1<<10, 200<<20), consume(b, c.Bootstrap(), topic)
			p50, _ := measure.Quantiles(measure.TimeEach(time.Second/2, write))
			speeds[mode] = []float64{produced, consumed, 1 / p50.Seconds()}
			c.MustCtl("topic", "delete", topic, "--yes")
		}
		for i := range workloads {
			ratios[i] = append(ratios[i], speeds[1][i]/speeds[0][i])
		}
	}
	fmt.Printf("\nspeed with enforced ACLs / speed without, %d rounds (goal 0.97):\n", pairs)
	for i, of := range ratios {
		slices.Sort(of)
		fmt.Printf("%-21s median %.3f, quartiles %.3f and %.3f\n", workloads[i], of[pairs/2], of[pairs/4], of[pairs*3/4])
	}
}

// createACLs gives the anonymous client 10,000 ACLs for other topics, and one for the topics of the benchmark.
func createACLs(b *testing.B, c *harness.Cluster) {
	c.MustCtl("acl", "dry-run", "--yes")
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	prefixes := []string{"bench-"}
	for i := range 10_000 {
		prefixes = append(prefixes, fmt.Sprintf("other-%d", i))
	}
	results, err := kadm.NewClient(client).CreateACLs(b.Context(), kadm.NewACLs().Allow(acl.Anonymous).AllowHosts().
		Topics(prefixes...).ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll))
	if err != nil {
		b.Fatalf("failed to create the ACLs: %v", err)
	}
	for _, r := range results {
		if r.Err != nil {
			b.Fatalf("failed to create the ACL for %s: %v: %s", r.Name, r.Err, r.ErrMessage)
		}
	}
}
