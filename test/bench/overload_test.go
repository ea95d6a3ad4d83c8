//go:build cluster

package bench

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/storm"
)

const (
	stormRanges = 300
	// A storm is measured for stormTime, once all its clients have been served, or after stormWarmUp.
	stormWarmUp, stormTime = 30 * time.Second, 20 * time.Second
	// queueRecords is more than one member can acknowledge in that time.
	queueRecords = 60_000
)

// saturating has the numbers of clients that keep most of two cores busy.
var saturating = map[storm.Way]int{storm.Commits: 15, storm.Joins: 60, storm.Acknowledgements: 55,
	storm.Transactions: 15, storm.ProducerIDs: 40, storm.Admin: 40, storm.Topics: 10}

// BenchmarkOverload prints the operations that pass at 1, 10 and 100 times the load that saturates the cluster, for
// each way in which clients reach the Raft group. Next to each storm, a neighbour commits one offset at a time, and a
// producer writes one record at a time. VTOP_LOADS=1,400 selects other loads, and VTOP_PROFILE=DIR saves profiles.
func BenchmarkOverload(b *testing.B) {
	for _, way := range storm.Ways {
		b.Run(string(way), func(b *testing.B) {
			var rows []stormRow
			for load := range strings.SplitSeq(cmp.Or(os.Getenv("VTOP_LOADS"), "1,10,100"), ",") {
				times, err := strconv.Atoi(load)
				if err != nil {
					b.Fatalf("VTOP_LOADS: %v", err)
				}
				b.Run(load, func(b *testing.B) { rows = append(rows, measureStorm(b, way, times*saturating[way])) })
			}
			printStorms(way, rows)
		})
	}
}

type stormRow struct {
	clients, served     int
	passed, refused     float64 // per second
	neighbour, producer time.Duration
	cores               float64
	memory              int64
	elections           uint64
	failures            map[string]int
}

func printStorms(way storm.Way, rows []stormRow) {
	best := 0.0
	for _, r := range rows {
		best = max(best, r.passed)
	}
	fmt.Printf("\n%-16s %7s %8s %8s %9s %9s %9s %6s %7s %9s\n", way, "served", "passed/s", "of best", "refused/s",
		"neighbour", "producer", "cores", "MiB", "elections")
	for _, r := range rows {
		fmt.Printf("%8d clients %7d %8.0f %8.2f %9.0f %9s %9s %6.2f %7d %9d %v\n", r.clients, r.served, r.passed,
			r.passed/best, r.refused, r.neighbour.Round(time.Millisecond), r.producer.Round(time.Millisecond), r.cores,
			r.memory>>20, r.elections, r.failures)
	}
}

func measureStorm(b *testing.B, way storm.Way, clients int) stormRow {
	c := harness.Start(b, harness.Options{Nodes: 3})
	cfg := storm.Config{Seeds: c.Bootstrap(), Way: way, Name: "storm", Clients: clients, Topic: "busy",
		Ranges: stormRanges}
	if way == storm.Acknowledgements || way == storm.Topics {
		cfg.Ranges = ranges
	}
	makeTopic(b, cfg.Seeds, cfg.Topic, cfg.Ranges)
	makeTopic(b, cfg.Seeds, "quiet", ranges)
	if way == storm.Acknowledgements {
		fillQueue(b, cfg)
	}
	write, term := startProducer(b, cfg.Seeds, "quiet"), c.RaftTerm()
	commit := storm.Neighbour(b, cfg.Seeds, "quiet")
	s := storm.Start(b, cfg)
	for began := time.Now(); s.Served() < clients && time.Since(began) < stormWarmUp; {
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(time.Second)
	if dir := os.Getenv("VTOP_PROFILE"); dir != "" {
		defer measure.Profile.Start(b, c, fmt.Sprintf("%s/%s-%d", dir, way, clients), int(stormTime.Seconds()))()
	}
	pids := []int{os.Getpid()}
	for _, n := range c.Nodes {
		pids = append(pids, n.PID())
	}
	passed, refused, cpu, began := s.Passed(), s.Refused(), measure.CPU(b, pids), time.Now()
	var commits, writes []time.Duration
	for time.Since(began) < stormTime {
		commits, writes = append(commits, timeOf(commit)), append(writes, timeOf(write))
		time.Sleep(50 * time.Millisecond)
	}
	took := time.Since(began).Seconds()
	row := stormRow{clients: clients, served: s.Served(), passed: float64(s.Passed()-passed) / took,
		refused: float64(s.Refused()-refused) / took, cores: (measure.CPU(b, pids) - cpu).Seconds() / took,
		neighbour: medianOf(commits), producer: medianOf(writes), failures: s.Failures()}
	s.Stop()
	for _, n := range c.Nodes {
		row.memory = max(row.memory, n.PeakRSS())
	}
	row.elections = c.RaftTerm() - term
	return row
}

func timeOf(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

func medianOf(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/2]
}

// fillQueue writes small batches, so that a fetch of one record reads little.
func fillQueue(b *testing.B, cfg storm.Config) {
	client := newClient(b, kgo.SeedBrokers(cfg.Seeds...), kgo.DefaultProduceTopic(cfg.Topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(512),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	var records []*kgo.Record
	for i := range queueRecords * cfg.Ranges {
		records = append(records, &kgo.Record{Partition: i % cfg.Ranges, Value: []byte("job")})
	}
	if err := client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
		b.Fatal(err)
	}
}
