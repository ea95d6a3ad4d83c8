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

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkCostSmallWrites sends 1,000 records of 100 B per second, each to the next range, without batching. The run
// over many ranges is long enough to include the recycling of the write journal. kfake shows the client's share.
func BenchmarkCostSmallWrites(b *testing.B) {
	builds, fake := startBuilds(b), startFake(b)
	for _, run := range []struct{ ranges, seconds int }{{1, 5}, {1000, 25}} {
		topic, records := fmt.Sprintf("small-%d", run.ranges), 1000*run.seconds
		fmt.Printf("\n1000 records/s over %d ranges:\n", run.ranges)
		fmt.Printf("  %-8s %s\n", "kfake", trickle(b, startTrickle(b, fake, topic, run.ranges), 5000))
		for _, c := range builds {
			client := startTrickle(b, c.Bootstrap(), topic, run.ranges)
			stop, before := profile(b, c.Cluster, topic+"-"+c.name), readWriteCosts(b, c.Cluster)
			latency := trickle(b, client, records)
			after, each := readWriteCosts(b, c.Cluster), float64(records*len(c.Nodes))
			stop()
			fmt.Printf("  %-8s %s; per node: %.0f syncs/s of records, and for each record %.3f ms CPU and %.1f KB written\n",
				c.name, latency, (after.syncs-before.syncs)/each*1000, (after.cpuMs-before.cpuMs)/each,
				(after.bytes-before.bytes)/each/1000)
			unix.Sync() // or the next run would pay for the dirty pages of this one
		}
	}
	fmt.Println(measureDisk(b))
}

// startFake starts kfake, an in-memory Kafka, and returns its addresses.
func startFake(b *testing.B) []string {
	b.Helper()
	fake, err := kfake.NewCluster(kfake.NumBrokers(3))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(fake.Close)
	return fake.ListenAddrs()
}

// startTrickle creates a topic, and returns a client that has already written to it.
func startTrickle(b *testing.B, seeds []string, topic string, ranges int) *kgo.Client {
	b.Helper()
	makeTopic(b, seeds, topic, int32(ranges))
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	trickle(b, client, 2000)
	return client
}

// trickle sends one record each millisecond, without waiting for acknowledgements, and describes the latency.
func trickle(b *testing.B, client *kgo.Client, records int) string {
	b.Helper()
	steal := measure.WatchSteal(b)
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
	p50, p99 := measure.Quantiles(times)
	return fmt.Sprintf("p50 %.2f ms, p99 %.2f ms (CPU steal %.1f %%)", p50.Seconds()*1e3, p99.Seconds()*1e3, steal())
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
func startBuilds(b *testing.B) []build { return append(startThisBuild(b), startBaseline(b)...) }

func startThisBuild(b *testing.B) []build {
	return []build{{"vtop", harness.Start(b, harness.Options{Nodes: 3})}}
}

func startBaseline(b *testing.B) []build {
	dir := os.Getenv("VTOP_BASELINE")
	if dir == "" {
		return nil
	}
	swap := func(*harness.Node) []string {
		return []string{"sh", "-c", `shift; exec "$0" "$@"`, filepath.Join(dir, "vtopd")}
	}
	return []build{{"baseline", harness.Start(b, harness.Options{Nodes: 3, Wrap: swap})}}
}

// BenchmarkCostIdle prints the CPU time of idle clusters of this build and VTOP_BASELINE, over the same 30 s.
func BenchmarkCostIdle(b *testing.B) {
	const idle = 30 * time.Second
	builds := slices.Concat(startThisBuild(b), startBaseline(b), startBaseline(b), startThisBuild(b))
	for _, c := range builds {
		makeTopic(b, c.Bootstrap(), "idle", ranges)
	}
	time.Sleep(10 * time.Second) // until the coordinators are placed and the floors are stored
	var before []writeCosts
	for _, c := range builds {
		before = append(before, readWriteCosts(b, c.Cluster))
	}
	time.Sleep(idle)
	for i, c := range builds {
		ms := (readWriteCosts(b, c.Cluster).cpuMs - before[i].cpuMs) / float64(len(c.Nodes))
		fmt.Printf("\nidle, %-8s %.2f %% of a CPU for each node", c.name, 100*ms/float64(idle.Milliseconds()))
	}
	fmt.Println()
}
