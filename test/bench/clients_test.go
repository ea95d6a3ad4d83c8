//go:build cluster

package bench

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/bench/internal/compare"
	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	ranges      = 3
	produceTime = 4 * time.Second
)

func newClient(b *testing.B, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(options...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	return client
}

// makeTopic creates a topic with default settings, whose leaders are ready.
func makeTopic(b testing.TB, seeds []string, topic string, ranges int32) {
	b.Helper()
	compare.CreateTopic(b, seeds, topic, ranges, nil)
}

// produce writes for a while as fast as a pipelined idempotent producer can, and returns the acknowledged MB/s.
func produce(b *testing.B, seeds []string, topic string, size int, maxBytes int64) float64 {
	b.Helper()
	client, err := kgo.NewClient(compare.PipelinedOptions(seeds, topic)...)
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	value := harness.Payload(1, size)
	var acked, failed atomic.Int64
	started := time.Now()
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.Add(1)
			return
		}
		acked.Add(1)
	}
	for sent := int64(0); sent < maxBytes; sent += int64(size) {
		if sent%(64*int64(size)) == 0 && time.Since(started) > produceTime {
			break
		}
		client.Produce(context.Background(), &kgo.Record{Value: value}, done)
	}
	if err := client.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
	took := time.Since(started).Seconds()
	if failed.Load() > 0 {
		b.Fatalf("%d records failed", failed.Load())
	}
	return float64(acked.Load()) * float64(size) / 1e6 / took
}

// startProducer returns a function that writes one record of 1 KiB and waits for its acknowledgement.
func startProducer(b *testing.B, seeds []string, topic string) (write func()) {
	b.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	value := harness.Payload(1, 1<<10)
	return func() {
		if err := client.ProduceSync(context.Background(), &kgo.Record{Value: value}).FirstErr(); err != nil {
			b.Fatal(err)
		}
	}
}

// consume reads the topic from its start to its present end, and returns the MB/s.
func consume(b *testing.B, seeds []string, topic string) float64 {
	b.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxBytes(32<<20), kgo.FetchMaxPartitionBytes(8<<20))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err != nil {
		b.Fatal(err)
	}
	var want int64
	ends.Each(func(o kadm.ListedOffset) { want += o.Offset })
	var got, bytes int64
	var started time.Time
	for got < want {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			b.Fatalf("read %d of %d records: %v", got, want, ctx.Err())
		}
		if started.IsZero() {
			started = time.Now() // the first response is not counted
			got += int64(fetches.NumRecords())
			want, got = want-got, 0
			continue
		}
		fetches.EachRecord(func(r *kgo.Record) { got++; bytes += int64(len(r.Value)) })
	}
	took := time.Since(started).Seconds()
	return float64(bytes) / 1e6 / took
}

// profile takes a CPU profile of every node under load, if VTOP_PROFILE names a directory.
func profile(b *testing.B, c *harness.Cluster, name string) (wait func()) {
	dir := os.Getenv("VTOP_PROFILE")
	if dir == "" {
		return func() {}
	}
	return measure.Profile.Start(b, c, filepath.Join(dir, name), 3)
}
