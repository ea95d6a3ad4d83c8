//go:build cluster

package backup

import (
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const benchRanges, benchBytes, benchTurns = 4, 256 << 20, 5

// bench is one node with SeaweedFS.
type bench struct {
	*testing.B
	c      *harness.Cluster
	url    string
	plain  *minio.Core
	topics int
}

func startBench(b *testing.B) *bench {
	url, plain := seaweed(b)
	c := harness.Start(b, harness.Options{Nodes: 1, Flags: storeFlags(b, url, "--backup-interval", "24h")})
	createTopic(c, "live", 1)
	ctl(c, 0, "backup", "now")
	return &bench{B: b, c: c, url: url, plain: plain}
}

// fill creates a topic of random bytes, and returns its segment files.
func (b *bench) fill(sealed bool) []string { return b.fillWith(benchBytes, sealed) }

func (b *bench) fillWith(bytes int, sealed bool) (files []string) {
	b.topics++
	topic := fmt.Sprint("bulk", b.topics)
	createTopic(b.c, topic, benchRanges)
	cl, all := client(b.c, kgo.ProducerBatchCompression(kgo.NoCompression())), make([]byte, bytes)
	defer cl.Close()
	must(rand.Read(all))
	var records []*kgo.Record
	for value := range slices.Chunk(all, 64<<10) {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(len(records) % benchRanges), Value: value})
	}
	must(0, cl.ProduceSync(b.Context(), records...).FirstErr())
	for i := range int32(benchRanges) {
		if sealed {
			ctl(b.c, 0, "seal", fmt.Sprint(topic, "/", i))
		}
		files = append(files, must(filepath.Glob(filepath.Join(b.c.RangeDir(topic, i, b.c.Nodes[0]), "*.log")))[0])
	}
	return files
}

// settle waits until the server's earlier writes are on the disk, and the node has had no clients for some time.
func settle() {
	runtime.GC()
	syscall.Sync()
	time.Sleep(2 * time.Second)
}

// backUp takes a point. It polls more often than vtopctl does.
func (b *bench) backUp() {
	admin := adminapi.NewClient(b.c.Nodes[0].Admin, nil)
	asked := must(adminapi.RequestPoint.Call(b.Context(), admin, adminapi.None{}))
	for range wait.Ticks(b.Context(), 20*time.Millisecond) {
		if now := must(adminapi.GetBackups.Call(b.Context(), admin, adminapi.None{})); now.Failure != "" {
			b.Fatal(now.Failure)
		} else if now.Last.Index > asked.Index {
			return
		}
	}
}

// copy uploads files at the same time, with the client library alone, and at most at a rate in bytes a second.
func (b *bench) copy(files []string, withMD5 bool, rate float64) {
	throttle := budget.NewThrottle(rate)
	parallel.For(len(files), len(files), func(i int) {
		f, checksum := must(os.Open(files[i])), ""
		defer f.Close()
		if sum := md5.New(); withMD5 {
			must(io.Copy(sum, f))
			checksum = base64.StdEncoding.EncodeToString(sum.Sum(nil))
		}
		size := must(f.Stat()).Size()
		body := throttled{io.NewSectionReader(f, 0, size), throttle}
		must(b.plain.PutObject(b.Context(), "backups", "plain/"+rand.Text(), body, size, checksum,
			"", minio.PutObjectOptions{DisableContentSha256: true}))
	})
}

const unlimited = 1e12

type throttled struct {
	io.Reader
	throttle *budget.Throttle
}

func (t throttled) Read(p []byte) (int, error) {
	must(0, t.throttle.Take(context.Background(), len(p)))
	return t.Reader.Read(p)
}

func seconds(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// figures has the values of all turns by their unit.
type figures map[string][]float64

func (f figures) add(unit string, value float64) { f[unit] = append(f[unit], value) }

func (f figures) report(b *testing.B) {
	for unit, values := range f {
		b.Logf("%s: %.2f", unit, values)
		b.ReportMetric(slices.Sorted(slices.Values(values))[len(values)/2], unit)
	}
}

func sealedAndOpen(b *testing.B, run func(b *bench, sealed bool, turn int, f figures)) {
	for _, name := range []string{"sealed", "open"} {
		b.Run(name, func(b *testing.B) {
			bench, f := startBench(b), figures{}
			for turn := range benchTurns {
				run(bench, name == "sealed", turn, f)
			}
			f.report(b)
		})
	}
}

// BenchmarkUpload compares a backup with plain copies of the same files, in a changing order. It reports medians.
func BenchmarkUpload(b *testing.B) {
	sealedAndOpen(b, func(b *bench, sealed bool, turn int, f figures) {
		files := b.fill(sealed)
		works := []func(){b.backUp, func() { b.copy(files, true, unlimited) }, func() { b.copy(files, false, unlimited) }}
		took := make([]float64, len(works))
		for i := range works {
			settle()
			next := (i + turn) % len(works)
			took[next] = seconds(works[next])
		}
		f.add("MB/s", benchBytes/1e6/took[0])
		f.add("of-copy", took[1]/took[0])
		f.add("of-copy-without-MD5", took[2]/took[0])
	})
}

// p99During returns the 99th percentile of a synchronous producer while work runs, in milliseconds.
func (b *bench) p99During(work func()) float64 {
	cl := client(b.c, kgo.ProducerLinger(0))
	defer cl.Close()
	write := func() {
		must(cl.ProduceSync(b.Context(), &kgo.Record{Topic: "live", Value: make([]byte, 1024)}).First())
	}
	settle()
	write()
	ctx, stop := context.WithCancel(b.Context())
	var times []float64
	var producer sync.WaitGroup
	producer.Go(func() {
		for range wait.Ticks(ctx, 2*time.Millisecond) {
			times = append(times, seconds(write))
		}
	})
	work()
	stop()
	producer.Wait()
	slices.Sort(times)
	return 1000 * times[len(times)*99/100]
}

// BenchmarkLatency compares a producer during a backup with the same producer before it. The server shares the cores
// and the disk, so it also measures what a plain copy at the same rate does to the producer. It reports medians.
func BenchmarkLatency(b *testing.B) {
	sealedAndOpen(b, func(b *bench, sealed bool, _ int, f figures) {
		files, rate := b.fill(sealed), 0.0
		without := b.p99During(func() { time.Sleep(5 * time.Second) })
		during := b.p99During(func() { rate = benchBytes / seconds(b.backUp) })
		copying := b.p99During(func() { b.copy(files, false, rate) })
		f.add("MB/s", rate/1e6)
		f.add("copy-p99-of-without", copying/without)
		f.add("ms-without", without)
		f.add("p99-of-without", during/without)
	})
}

func liveHeap() float64 {
	runtime.GC()
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return float64(sample[0].Value.Uint64())
}

// peakHeap returns the highest live heap that collections find while work runs.
func peakHeap(work func()) (peak float64) {
	var done atomic.Bool
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for !done.Load() {
			peak = max(peak, liveHeap())
		}
	})
	work()
	done.Store(true)
	sampler.Wait()
	return peak
}

// BenchmarkMemory grows a node from 2,000 to 20,000 sealed segments. It reports the live heap for each new segment:
// before its upload, what an upload adds permanently, and what a later point adds while it is taken.
func BenchmarkMemory(b *testing.B) {
	const ranges, few, many = 500, 4, 40
	n := startNode(b, openStore(b, b.TempDir(), 0), rarely)
	topic := must(n.CreateTopic(b.Context(), "orders", ranges, 1, map[string]string{"segment.ms": "1"}))
	n.backUp()
	idle := func() float64 {
		settle() // its collection also empties the pools
		return liveHeap()
	}
	var before, after, peak []float64
	for end := vtop.Offset(1); end <= many; end++ {
		parallel.For(ranges, ranges, func(i int) {
			r := vtop.Range{Topic: topic, Index: int32(i)}
			n.write(r, "a")
			n.awaitRange(r, "a seal", func(rg *fsm.Range) bool { return rg.CatalogueEnd == end })
		})
		if end == few || end == many {
			before = append(before, idle())
			n.backUp()
			after, peak = append(after, idle()), append(peak, max(peakHeap(n.backUp), peakHeap(n.backUp)))
		}
	}
	const added = ranges * (many - few)
	b.ReportMetric((before[1]-after[0])/added, "B/segment")
	b.ReportMetric((after[1]-before[1])/added, "more-B/segment-after-upload")
	b.ReportMetric((peak[1]-after[1]-peak[0]+after[0])/added, "more-B/segment-during-point")
}

// BenchmarkRanges measures a point of three nodes with 10,000 idle ranges.
func BenchmarkRanges(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 3, Flags: []string{"--store", b.TempDir()}})
	for i := range 10 {
		createTopic(c, fmt.Sprint("topic", i), 1000)
		c.WaitInSync(fmt.Sprint("topic", i), limit)
	}
	ctl(c, 0, "backup", "now")
	b.ReportMetric(seconds((&bench{B: b, c: c}).backUp), "s/point")
}
