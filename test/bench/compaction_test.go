//go:build cluster

package bench

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	keyBytes, valueBytes = 8, 992
	updatesPerKey        = 20
	// largestWave limits the updates between two passes to 4 GB, so that three replicas fit on a small disk.
	largestWave = 4_000_000
	passLimit   = time.Hour
)

// BenchmarkCompaction writes VTOP_COMPACTION_GB of updates (default 2) to one range with three replicas. 20 GB go to
// one million keys, and need about 19 GB of disk. The updates come in waves, each followed by a pass. During the last
// pass, a synchronous client writes to another topic. The benchmark prints that client's latency, and the final size.
func BenchmarkCompaction(b *testing.B) {
	gb, err := strconv.ParseFloat(cmp.Or(os.Getenv("VTOP_COMPACTION_GB"), "2"), 64)
	if err != nil || gb < 0.1 {
		b.Fatalf("VTOP_COMPACTION_GB must be a number of at least 0.1 (%v)", err)
	}
	for range b.N {
		compaction(b, int(gb*1e9/(keyBytes+valueBytes)))
	}
}

func compaction(b *testing.B, updates int) {
	c := harness.Start(b, harness.Options{Nodes: 3})
	c.MustCtl("topic", "create", "table", "--ranges", "1", "--replicas", "3", "--config", "cleanup.policy=compact",
		"--config", "segment.bytes=268435456", "--config", "min.cleanable.dirty.ratio=0")
	makeTopic(b, c.Bootstrap(), "sync", 1)
	t := &keyedTable{b: b, c: c, latest: make([]int, updates/updatesPerKey)}
	for early := updates - updates/10; t.written < early; {
		t.update(min(largestWave, early-t.written))
		for running := t.startPass(); running(); {
			time.Sleep(100 * time.Millisecond)
		}
	}
	t.update(updates - t.written)
	// After heavy writes, compaction yields less so that it keeps up with them. This measurement lasts until that has
	// faded, because the figures without a pass don't include such writes either.
	loaded := time.Now()
	before50, before99 := clientLatency(b, c, func() bool { return time.Since(loaded) < time.Minute })
	during50, during99 := clientLatency(b, c, t.startPass())
	after50, after99 := clientLatency(b, c, nil)
	ratio := 2 * during99.Seconds() / (before99 + after99).Seconds()
	fmt.Printf("client during the last pass: p50 %.2f ms, p99 %.2f ms; without: p50 %.2f/%.2f ms, p99 %.2f/%.2f ms "+
		"(before/after); ratio of p99 to their mean %.1f (aim 2)\n", millis(during50), millis(during99), millis(before50),
		millis(after50), millis(before99), millis(after99), ratio)
	size, live := float64(t.onDisk(c.Nodes[0])), float64(len(t.latest)*(keyBytes+valueBytes))
	fmt.Printf("%.1f GB of updates to %d keys: %.0f MB per replica, %.3f times the last keys and values; peak memory "+
		"of a node %.0f MB\n", float64(updates)*(keyBytes+valueBytes)/1e9, len(t.latest), size/1e6, size/live,
		float64(max(c.Nodes[0].PeakRSS(), c.Nodes[1].PeakRSS(), c.Nodes[2].PeakRSS()))/1e6)
	b.ReportMetric(ratio, "p99-ratio")
	b.ReportMetric(size/live, "size-ratio")
	t.verify()
}

// keyedTable is a compacted topic. latest has the offset of each key's last update.
type keyedTable struct {
	b       *testing.B
	c       *harness.Cluster
	latest  []int
	written int
}

// update suspends compaction, then writes and seals n records. Each key is written once, and then at random.
func (t *keyedTable) update(n int) {
	t.c.MustCtl("topic", "alter", "table", "--config", "min.compaction.lag.ms=86400000")
	client, err := kgo.NewClient(kgo.SeedBrokers(t.c.Bootstrap()...), kgo.DefaultProduceTopic("table"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.b.Fatal(err)
	}
	defer client.Close()
	value, result := harness.Payload(1, valueBytes), kgo.AbortingFirstErrPromise(client)
	for range n {
		key := t.written
		if key >= len(t.latest) {
			key = rand.N(len(t.latest))
		}
		t.latest[key] = t.written
		t.written++
		record := kgo.KeySliceRecord(binary.BigEndian.AppendUint64(nil, uint64(key)), value)
		client.Produce(context.Background(), record, result.Promise())
	}
	if err := result.Err(); err != nil {
		t.b.Fatal(err)
	}
	t.c.MustCtl("seal", "table/0")
	t.c.Eventually(passLimit, "all replicas have sealed the updates", func() error { return t.settled(0) })
}

// startPass resumes compaction. running reports true until every replica has the result.
func (t *keyedTable) startPass() (running func() bool) {
	size, began := t.onDisk(t.c.Nodes[0]), time.Now()
	t.c.MustCtl("topic", "alter", "table", "--config", "min.compaction.lag.ms=0", "--yes")
	polled := began
	return func() bool {
		if time.Since(polled) < 500*time.Millisecond {
			return true
		}
		err := t.settled(int64(t.written))
		if polled = time.Now(); err == nil {
			fmt.Printf("pass: %d MB to %d MB in %s\n", size/1e6, t.onDisk(t.c.Nodes[0])/1e6, ms(time.Since(began)))
		} else if time.Since(began) > passLimit {
			t.b.Fatal(err)
		}
		return err != nil
	}
}

// settled returns nil if the range is compacted up to an offset, no pass is due, and all disks match the catalogue.
func (t *keyedTable) settled(offset int64) error {
	status, err := t.c.CompactedTo("table", offset)
	if err != nil {
		return err
	}
	for _, n := range t.c.Nodes {
		if size := t.onDisk(n); status.Due || size != status.CompactedBytes+status.DirtyBytes {
			return fmt.Errorf("%s has %d sealed bytes: %+v", n.Name, size, status)
		}
	}
	return nil
}

func (t *keyedTable) onDisk(n *harness.Node) (size int64) {
	for _, file := range harness.SealedFiles(t.c.RangeDir("table", 0, n)) {
		if info, err := os.Stat(file); err == nil {
			size += info.Size()
		}
	}
	return size
}

// verify checks that a consumer gets the last update of each key and nothing else, and that the replicas are equal.
func (t *keyedTable) verify() {
	read, err := t.c.ReadCompacted("table")
	if err != nil || len(read) != len(t.latest) {
		t.b.Fatalf("read %d records, want %d (%v)", len(read), len(t.latest), err)
	}
	for _, r := range read {
		if want := t.latest[binary.BigEndian.Uint64(r.Key)]; r.Offset != int64(want) {
			t.b.Fatalf("key %x is at offset %d, want %d", r.Key, r.Offset, want)
		}
	}
	first := t.c.RangeDir("table", 0, t.c.Nodes[0])
	for _, n := range t.c.Nodes[1:] {
		if _, err := harness.CompareSealed(first, t.c.RangeDir("table", 0, n), int64(t.written)); err != nil {
			t.b.Fatal(err)
		}
	}
}
