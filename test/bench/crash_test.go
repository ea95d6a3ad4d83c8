//go:build cluster

package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/writejournal"
	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// BenchmarkCostCrashUnderLoad writes 10 MB/s to one node, and kills it when its write journal has the most to replay.
// It prints the costs of that load and the time of the next start, for the latest release and this build. The start is
// measured with the page cache that the node has left, or with none of its files in the cache.
func BenchmarkCostCrashUnderLoad(b *testing.B) {
	for _, ranges := range []int{12, 1000} {
		for _, cache := range []string{"warm", "cold"} {
			b.Run(fmt.Sprintf("%d/%s", ranges, cache), func(b *testing.B) {
				crashUnderLoad(b, release.Latest().String(), release.Latest().Binaries(b), ranges, cache)
				crashUnderLoad(b, "this build", "", ranges, cache)
			})
		}
	}
}

func crashUnderLoad(b *testing.B, name, bin string, ranges int, cache string) {
	// The default election timeout would add a random second or two, and hide the recovery behind it.
	c := harness.Start(b, harness.Options{Nodes: 1, Bin: bin, Flags: []string{"--raft-heartbeat", "100ms"}})
	node := c.Nodes[0]
	store := filepath.Join(node.Dir, "store")
	c.MustCtl("topic", "create", "restart", "--ranges", strconv.Itoa(ranges), "--replicas", "1")
	stop := writeSteadily(b, c, ranges)
	time.Sleep(15 * time.Second) // until the journal has its final size
	const measured = 15
	before, _ := measure.ReadDiskWork(store)
	time.Sleep(measured * time.Second)
	after, _ := measure.ReadDiskWork(store)
	awaitJournalFiles(b, store, 1)
	awaitJournalFiles(b, store, 2) // one file is full, and its segments are not synced yet
	peak := node.PeakRSS()
	node.Kill()
	acknowledged := stop()
	var journal int64
	files, _ := filepath.Glob(filepath.Join(store, "*"+writejournal.Suffix))
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			journal += info.Size()
		}
	}
	if cache == "cold" {
		measure.Evict([]string{node.Dir}, 0)
	}
	took := timeStartUntil(b, c, func(found, answers int) bool { return found >= acknowledged && answers == ranges })
	fmt.Printf("%d ranges, %s: %d disk writes/s, peak memory %d MiB, journal %d MiB; %s start: %s, peak memory %d MiB\n",
		ranges, name, after.Since(before).Writes/measured, peak>>20, journal>>20, cache, took, node.PeakRSS()>>20)
	node.Stop(time.Minute)
}

// writeSteadily sends 10 MB/s in records of 1 KiB to random ranges. stop returns the number of acknowledged records.
func writeSteadily(b *testing.B, c *harness.Cluster, ranges int) (stop func() int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ProducerLinger(5*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	var acknowledged atomic.Int64
	count := func(_ *kgo.Record, err error) {
		if err == nil {
			acknowledged.Add(1)
		}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer client.Close()
		const interval = time.Second * 1024 / 10e6
		for value, next := harness.Payload(1, 1024), time.Now(); ctx.Err() == nil; next = next.Add(interval) {
			time.Sleep(time.Until(next))
			client.Produce(ctx, &kgo.Record{Topic: "restart", Partition: rand.Int32N(int32(ranges)), Value: value}, count)
		}
	}()
	return func() int {
		cancel()
		<-done
		return int(acknowledged.Load())
	}
}

// awaitJournalFiles waits until that many files of the write journal are in use.
func awaitJournalFiles(b *testing.B, store string, want int) {
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
		data, err := os.ReadFile(filepath.Join(store, writejournal.StateFile))
		if err == nil {
			data, _, err = codec.DecodeVersion("vtopwjrn", 2, data)
		}
		if err != nil {
			b.Fatal(err)
		}
		used := 0
		for salt := range slices.Chunk(data[:16], 8) {
			if binary.BigEndian.Uint64(salt) != 0 {
				used++
			}
		}
		if used == want {
			return
		}
	}
	b.Fatalf("the write journal never had %d files in use", want)
}
