//go:build cluster

package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkCostSmallWrites sends 1,000 records of 100 B per second, each to the next range, without batching. The run
// over many ranges is long enough to include the recycling of the write journal.
func BenchmarkCostSmallWrites(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 3})
	for _, run := range []struct{ ranges, seconds int }{{1, 5}, {1000, 20}} {
		topic, records := fmt.Sprintf("small-%d", run.ranges), 1000*run.seconds
		makeTopic(b, c.Bootstrap(), topic, int32(run.ranges))
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.DefaultProduceTopic(topic),
			kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		if err != nil {
			b.Fatal(err)
		}
		trickle(b, client, 2000)
		stop, before := profile(b, c, topic), readWriteCosts(b, c)
		p50, p99 := trickle(b, client, records)
		after, each := readWriteCosts(b, c), float64(records*len(c.Nodes))
		stop()
		client.Close()
		fmt.Printf("\n1000 records/s over %d ranges: p50 %.2f ms, p99 %.2f ms; per node: %.0f syncs/s of records, and for "+
			"each record %.3f ms CPU and %.1f KB written\n", run.ranges, p50.Seconds()*1e3, p99.Seconds()*1e3,
			(after.syncs-before.syncs)/each*1000, (after.cpuMs-before.cpuMs)/each, (after.bytes-before.bytes)/each/1000)
	}
	fmt.Println(measureDisk(b))
}

// trickle sends one record each millisecond, without waiting for acknowledgements.
func trickle(b *testing.B, client *kgo.Client, records int) (p50, p99 time.Duration) {
	b.Helper()
	times, value, began := make([]time.Duration, records), harness.Payload(1, 100), time.Now()
	for i := range times {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Millisecond)))
		sent := time.Now()
		client.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if times[i] = time.Since(sent); err != nil {
				b.Error(err)
			}
		})
	}
	if err := client.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
	return quantiles(times)
}

// writeCosts are totals over all nodes.
type writeCosts struct{ syncs, cpuMs, bytes float64 }

func readWriteCosts(b *testing.B, c *harness.Cluster) (sum writeCosts) {
	b.Helper()
	must := func(value float64, err error) float64 {
		if err != nil {
			b.Fatal(err)
		}
		return value
	}
	for _, n := range c.Nodes {
		sum.syncs += must(n.Metric("vtop_fsync_seconds_count"))
		sum.cpuMs += must(n.Metric("process_cpu_seconds_total")) * 1e3
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.PID()))
		if err != nil {
			b.Fatal(err)
		}
		fields := strings.Fields(string(text))
		sum.bytes += must(strconv.ParseFloat(fields[slices.Index(fields, "write_bytes:")+1], 64))
	}
	return sum
}

// build is a running cluster of one build of vtopd.
type build struct {
	name string
	*harness.Cluster
}

// startBuilds starts this build, and the one in the directory VTOP_BASELINE if that is set.
func startBuilds(b *testing.B) []build {
	builds := []build{{"vtop", harness.Start(b, harness.Options{Nodes: 3})}}
	if dir := os.Getenv("VTOP_BASELINE"); dir != "" {
		swap := func(*harness.Node) []string {
			return []string{"sh", "-c", `shift; exec "$0" "$@"`, filepath.Join(dir, "vtopd")}
		}
		builds = append(builds, build{"baseline", harness.Start(b, harness.Options{Nodes: 3, Wrap: swap})})
	}
	return builds
}

// BenchmarkCostSynchronous alternates between one synchronous producer and the bare quorum.
func BenchmarkCostSynchronous(b *testing.B) {
	builds := startBuilds(b)
	for _, c := range builds {
		makeTopic(b, c.Bootstrap(), "sync", 1)
	}
	for range rounds {
		bare, _ := bareQuorum(b)
		fmt.Printf("\nsynchronous, 1 KiB: bare quorum p50 %.3f ms", bare.Seconds()*1e3)
		for _, c := range builds {
			stop := profile(b, c.Cluster, "sync-"+c.name)
			p50, p99, _, _ := synchronous(b, c.Bootstrap(), "sync")
			stop()
			fmt.Printf(" | %s p50 %.3f ms (%.2f of it), p99 %.2f ms", c.name, p50.Seconds()*1e3,
				p50.Seconds()/bare.Seconds(), p99.Seconds()*1e3)
		}
	}
	fmt.Println()
}

// BenchmarkCostLargeBatches alternates pipelined producers between this build and VTOP_BASELINE.
func BenchmarkCostLargeBatches(b *testing.B) {
	builds := startBuilds(b)
	for _, size := range []int{1 << 10, 16 << 10} {
		rates := map[string][]float64{}
		for round := range 6 {
			topic := fmt.Sprintf("large-%d-%d", size, round)
			for _, c := range builds {
				makeTopic(b, c.Bootstrap(), topic, ranges)
				unix.Sync()
				rates[c.name] = append(rates[c.name], produce(b, c.Bootstrap(), topic, size, 400<<20).mb)
				if _, stderr, code := c.Nodes[0].Ctl("topic", "delete", topic, "--yes"); code != 0 {
					b.Fatal(stderr)
				}
				time.Sleep(time.Second) // the nodes delete the files
			}
			slices.Reverse(builds)
		}
		for _, c := range builds {
			slices.Sort(rates[c.name])
			fmt.Printf("\npipelined, %5d B, %-8s %4.0f MB/s", size, c.name, rates[c.name])
		}
	}
	fmt.Println()
}
