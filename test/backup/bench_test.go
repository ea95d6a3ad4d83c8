//go:build cluster

package backup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/parallel"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/test/harness"
)

const benchRanges, benchObjects, objectBytes, benchTurns = 4, 16, 16 << 20, 3

// fill creates a topic with as many bytes as the plain copies have.
func fill(c *harness.Cluster, topic string, segmentBytes int) {
	createTopic(c, topic, benchRanges, fmt.Sprint("segment.bytes=", segmentBytes))
	cl, value := client(c, plainBatches), make([]byte, 64<<10)
	defer cl.Close()
	must(rand.Read(value))
	var records []*kgo.Record
	for i := range benchObjects * objectBytes / len(value) {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % benchRanges), Value: value})
	}
	must(0, cl.ProduceSync(c.T.Context(), records...).FirstErr())
}

func seconds(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// uncache drops files from the page cache. A node's large writes bypass it, so its uploads read from the disk.
func uncache(pattern string) {
	for _, path := range must(filepath.Glob(pattern)) {
		if f, err := os.Open(path); err == nil { // a deleted topic's files may disappear
			must(0, errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
		}
	}
}

// plainCopies returns the time to download a topic's objects to durable files, and to upload those from the disk again,
// four at a time. It copies the real objects, because a server may compress some bytes and not others.
func plainCopies(b *testing.B, s store, topic string) (up, down float64) {
	keys := must(archive.ListPoints(b.Context(), s, vtop.ClusterID{}))
	p, dir := must(archive.ReadPoint(b.Context(), s, keys[len(keys)-1])), b.TempDir()
	defer os.RemoveAll(dir)
	p.Contents = slices.DeleteFunc(p.Contents, func(t archive.Topic) bool { return t.Name != topic })
	objects := maps.Collect(p.Objects())
	names := slices.Collect(maps.Keys(objects))
	each := func(work func(key, file string)) float64 {
		return seconds(func() {
			parallel.For(len(names), 4, func(i int) { work(names[i], filepath.Join(dir, strconv.Itoa(i))) })
		})
	}
	down = each(func(key, file string) {
		r, f := must(s.Get(b.Context(), key)), must(os.Create(file))
		defer r.Close()
		must(io.Copy(f, r))
		must(0, errors.Join(f.Sync(), f.Close(), vfs.OS().SyncDir(dir)))
	})
	uncache(filepath.Join(dir, "*"))
	up = each(func(key, file string) {
		f, size := must(os.Open(file)), objects[key].Size
		defer f.Close()
		must(0, s.Put(b.Context(), "plain/"+key, size, func() io.Reader { return io.NewSectionReader(f, 0, size) }))
	})
	return up, down
}

// p99During returns the 99th percentile of a synchronous producer while work runs, in seconds.
func p99During(c *harness.Cluster, cl *kgo.Client, work func()) float64 {
	done := make(chan struct{})
	go func() { defer close(done); work() }()
	var times []float64
	for {
		times = append(times, seconds(func() {
			must(cl.ProduceSync(c.T.Context(), &kgo.Record{Topic: "live", Value: make([]byte, 1024)}).First())
		}))
		select {
		case <-done:
			slices.Sort(times)
			return times[len(times)*99/100]
		case <-time.After(time.Millisecond):
		}
	}
}

// BenchmarkBackup compares one node with plain copies to and from the same server, in turns. It reports medians.
func BenchmarkBackup(b *testing.B) {
	b.Run("sealed", func(b *testing.B) { benchmarkBackup(b, objectBytes) })
	b.Run("open", func(b *testing.B) { benchmarkBackup(b, 1<<30) }) // uploads slices
}

func benchmarkBackup(b *testing.B, segmentBytes int) {
	s := seaweed(b)
	c := harness.Start(b, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "24h")})
	createTopic(c, "live", 1)
	live, now := client(c, kgo.ProducerLinger(0)), func() { ctl(c, "backup", "now") }
	now()
	ratios := map[string][]float64{}
	for turn := range benchTurns {
		topic := fmt.Sprint("turn", turn)
		fill(c, topic, segmentBytes)
		uncache(filepath.Join(c.Nodes[0].Dir, "store", "ranges", "*", "*.log"))
		time.Sleep(3 * time.Second) // until the node no longer leaves room for the producer
		upload := seconds(now)
		up, down := plainCopies(b, s, topic)
		restore := seconds(func() { ctl(c, "restore", "--topic", topic, "--as", topic+"-copy") })
		without := p99During(c, live, func() { time.Sleep(3 * time.Second) })
		during := p99During(c, live, now) // uploads the copy
		for name, ratio := range map[string]float64{"upload/plain": up / upload, "restore/plain": down / restore,
			"p99-during/without": during / without} {
			ratios[name] = append(ratios[name], ratio)
		}
		b.Logf("up %.2f s, plain %.2f s; restore %.2f s, plain %.2f s; p99 %.1f ms, without %.1f ms", upload, up, restore,
			down, during*1e3, without*1e3)
		ctl(c, "topic", "delete", topic, "--no-backup")
		ctl(c, "topic", "delete", topic+"-copy", "--no-backup")
	}
	for name, all := range ratios {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], name)
	}
}
