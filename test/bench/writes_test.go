//go:build cluster

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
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

// watchSteal returns a function that describes how much CPU time the host of a virtual machine has withheld since the
// call. A few percent are enough to dominate a p99.
func watchSteal(b *testing.B) func() string {
	read := func() (steal, all float64) {
		text, err := os.ReadFile("/proc/stat")
		if err != nil {
			b.Fatal(err)
		}
		for _, field := range strings.Fields(string(text))[1:9] { // steal is the last of these
			steal, _ = strconv.ParseFloat(field, 64)
			all += steal
		}
		return steal, all
	}
	stealBefore, allBefore := read()
	return func() string {
		steal, all := read()
		return fmt.Sprintf("CPU steal %.1f %%", 100*(steal-stealBefore)/(all-allBefore))
	}
}

// trickle sends one record each millisecond, without waiting for acknowledgements, and describes the latency.
func trickle(b *testing.B, client *kgo.Client, records int) string {
	b.Helper()
	steal := watchSteal(b)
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
	p50, p99 := quantiles(times)
	return fmt.Sprintf("p50 %.2f ms, p99 %.2f ms (%s)", p50.Seconds()*1e3, p99.Seconds()*1e3, steal())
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

// BenchmarkCostSynchronous compares one synchronous producer with the bare quorum. They take short turns in random
// order, because the speed of a shared disk changes within seconds. Two more references show what a Kafka
// client costs.
func BenchmarkCostSynchronous(b *testing.B) {
	builds, fake := startBuilds(b), startFake(b)
	makeTopic(b, fake, "sync", 1)
	names := []string{"bare quorum", "bare quorum with a Kafka client", "kfake"}
	writers := []func(){startBareQuorum(b), startProducer(b, []string{startBareProcesses(b, bareKafkaLeader)}, "sync"),
		startProducer(b, fake, "sync")}
	for _, c := range builds {
		makeTopic(b, c.Bootstrap(), "sync", 1)
		names, writers = append(names, c.name), append(writers, startProducer(b, c.Bootstrap(), "sync"))
	}
	for _, write := range writers {
		timeEach(time.Second, write) // finds the leader and warms the caches
	}
	times, steal, stop := make([][]time.Duration, len(writers)), watchSteal(b), profile(b, builds[0].Cluster, "sync")
	for range 30 {
		for _, i := range rand.Perm(len(writers)) {
			times[i] = append(times[i], timeEach(200*time.Millisecond, writers[i])...)
		}
	}
	stop()
	fmt.Printf("\nsynchronous, 1 KiB (%s):\n", steal())
	bare, _ := quantiles(times[0])
	for i, name := range names {
		p50, p99 := quantiles(times[i])
		fmt.Printf("  %-31s p50 %.3f ms (%.2f of the bare quorum), p99 %.2f ms\n", name, p50.Seconds()*1e3,
			p50.Seconds()/bare.Seconds(), p99.Seconds()*1e3)
	}
}

// BenchmarkCostLargeBatches alternates pipelined producers between this build and VTOP_BASELINE. Each build has two
// clusters, because the one that starts first can be slower by several percent, whatever its build.
func BenchmarkCostLargeBatches(b *testing.B) {
	builds := slices.Concat(startThisBuild(b), startBaseline(b), startBaseline(b), startThisBuild(b))
	for _, size := range []int{1 << 10, 16 << 10} {
		rates := map[string][]float64{}
		for round := range 7 {
			topic := fmt.Sprintf("large-%d-%d", size, round)
			for _, i := range rand.Perm(len(builds)) {
				c := builds[i]
				makeTopic(b, c.Bootstrap(), topic, ranges)
				unix.Sync()
				if mb := produce(b, c.Bootstrap(), topic, size, 400<<20).mb; round > 0 { // the first round warms up
					rates[c.name] = append(rates[c.name], mb)
				}
				if _, stderr, code := c.Nodes[0].Ctl("topic", "delete", topic, "--yes"); code != 0 {
					b.Fatal(stderr)
				}
				time.Sleep(time.Second) // the nodes delete the files
			}
		}
		for _, c := range builds[:len(builds)/2] {
			of := rates[c.name]
			slices.Sort(of)
			fmt.Printf("\npipelined, %5d B, %-8s median %.0f of %4.0f MB/s", size, c.name, of[len(of)/2], of)
		}
	}
	fmt.Println()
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

// BenchmarkCostConsume alternates consumers between this build and VTOP_BASELINE, with two clusters of each.
func BenchmarkCostConsume(b *testing.B) {
	builds := slices.Concat(startThisBuild(b), startBaseline(b), startBaseline(b), startThisBuild(b))
	for _, c := range builds {
		makeTopic(b, c.Bootstrap(), "read", ranges)
		produce(b, c.Bootstrap(), "read", 1<<10, 300<<20)
	}
	unix.Sync()
	rates := map[string][]float64{}
	for round := range 9 {
		for _, i := range rand.Perm(len(builds)) {
			if mb := consume(b, builds[i].Bootstrap(), "read").mb; round > 0 { // the first round warms up
				rates[builds[i].name] = append(rates[builds[i].name], mb)
			}
		}
	}
	for _, c := range builds[:len(builds)/2] {
		of := rates[c.name]
		slices.Sort(of)
		fmt.Printf("\nconsume, 1 KiB, %-8s median %.0f of %4.0f MB/s", c.name, of[len(of)/2], of)
	}
	fmt.Println()
}
