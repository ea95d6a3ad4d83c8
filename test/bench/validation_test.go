//go:build cluster

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// withoutValidation is the last release that did not read the records of a batch.
var withoutValidation = release.All[1]

// BenchmarkValidation compares this build with a release that does not validate records, in alternating turns. It
// prints the medians of the ratios of throughput, and the CPU time that the three nodes need for 1 GB of records.
func BenchmarkValidation(b *testing.B) {
	for range b.N {
		validation(b)
	}
}

func validation(b *testing.B) {
	clusters := [2]*harness.Cluster{harness.Start(b, harness.Options{Nodes: 3}),
		harness.Start(b, harness.Options{Nodes: 3, Bin: withoutValidation.Binaries(b)})}
	printLoad := func() {
		load, _ := os.ReadFile("/proc/loadavg")
		fmt.Printf("load average: %s", load)
	}
	printLoad()
	compare := func(what string, turn func(*harness.Cluster) (bytes int64)) {
		var speeds, costs [2][]float64
		var ratios []float64
		for round := range 5 {
			for _, i := range []int{round % 2, 1 - round%2} {
				cpu, began := nodesCPU(b, clusters[i]), time.Now()
				bytes := float64(turn(clusters[i]))
				speeds[i] = append(speeds[i], bytes/1e6/time.Since(began).Seconds())
				costs[i] = append(costs[i], (nodesCPU(b, clusters[i])-cpu)/(bytes/1e9))
			}
			ratios = append(ratios, speeds[0][round]/speeds[1][round])
		}
		fmt.Printf("%-22s %4.0f MB/s, %s %4.0f MB/s, ratio %.2f (%.2f to %.2f); CPU %.1f s/GB, %[3]s %.1[9]f\n", what,
			measure.Median(speeds[0]), withoutValidation, measure.Median(speeds[1]), measure.Median(ratios),
			slices.Min(ratios), slices.Max(ratios), measure.Median(costs[0]), measure.Median(costs[1]))
	}
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(),
		kgo.Lz4Compression(), kgo.ZstdCompression()}
	for _, c := range []struct {
		codec batch.Codec
		size  int
	}{{0, 100}, {0, 1024}, {batch.CodecSnappy, 1024}, {batch.CodecLZ4, 1024}, {batch.CodecZstd, 1024},
		{batch.CodecGzip, 1024}} {
		topic, values := fmt.Sprint(c.codec, "-", c.size), textValues(c.size)
		for _, cluster := range clusters {
			makeTopic(b, cluster.Bootstrap(), topic, ranges)
		}
		compare("produce "+topic, func(on *harness.Cluster) int64 {
			return produceText(b, on, topic, codecs[c.codec], values)
		})
	}
	compare("consume none-1024", func(on *harness.Cluster) int64 { return consumeSome(b, on, "none-1024") })
	printLoad()
}

func nodesCPU(b *testing.B, c *harness.Cluster) (seconds float64) {
	for _, n := range c.Nodes {
		used, err := n.Metric("process_cpu_seconds_total")
		if err != nil {
			b.Fatal(err)
		}
		seconds += used
	}
	return seconds
}

// textValues returns values that compress about as well as JSON events.
func textValues(size int) (values [][]byte) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 4 << 20 / size {
		var text strings.Builder
		for text.Len() < size {
			fmt.Fprintf(&text, `{"user":%d,"page":"/products/%d","status":200,"agent":"Mozilla/5.0"}`, random.IntN(1e6),
				random.IntN(1000))
		}
		values = append(values, []byte(text.String()[:size]))
	}
	return values
}

// produceText writes for a second, and returns the acknowledged bytes before compression.
func produceText(b *testing.B, c *harness.Cluster, topic string, codec kgo.CompressionCodec, values [][]byte) int64 {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.DefaultProduceTopic(topic),
		kgo.MaxBufferedRecords(1<<18), kgo.MaxBufferedBytes(16<<20), kgo.ProducerBatchCompression(codec))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	var acked atomic.Int64
	done := func(r *kgo.Record, err error) {
		if err != nil {
			b.Error(err)
		}
		acked.Add(int64(len(r.Value)))
	}
	for i, began := 0, time.Now(); i%64 != 0 || time.Since(began) < time.Second; i++ {
		client.Produce(context.Background(), &kgo.Record{Value: values[i%len(values)]}, done)
	}
	if err := client.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
	return acked.Load()
}

// consumeSome fetches the start of range 0 from its leader again and again for a second, and returns the bytes.
func consumeSome(b *testing.B, c *harness.Cluster, topic string) (bytes int64) {
	leader, _ := c.Holder(topic, 0)
	raw := harness.DialRaw(b, leader.Kafka)
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, p.PartitionMaxBytes = 12, 8<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	for began := time.Now(); time.Since(began) < time.Second; {
		resp, err := raw.Ask(req, 0)
		if err != nil {
			b.Fatal(err)
		}
		bytes += int64(len(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches))
	}
	return bytes
}
