//go:build cluster

package backup

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// delayed returns the URL of a store behind a proxy that holds each request for the time in delay.
func delayed(b *testing.B, store string, delay *atomic.Int64) string {
	prefix, endpoint, _ := strings.Cut(store, "endpoint=")
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(endpoint)))
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {} // nodes are killed during their requests
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(time.Duration(delay.Load()))
		proxy.ServeHTTP(w, r)
	}))
	b.Cleanup(server.Close)
	return prefix + "endpoint=" + server.URL
}

const tierRecord = 64 << 10

// fillRange creates a topic with one range, and writes records of tierRecord bytes.
func fillRange(c *harness.Cluster, topic string, records int64, settings ...string) {
	createTopic(c, topic, 1, settings...)
	cl, value := client(c, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(4*tierRecord)),
		make([]byte, tierRecord)
	defer cl.Close()
	must(rand.Read(value))
	all := make([]*kgo.Record, records)
	for i := range all {
		all[i] = &kgo.Record{Topic: topic, Value: value}
	}
	must(0, cl.ProduceSync(c.T.Context(), all...).FirstErr())
}

// fillTier is like fillRange, and waits until that many segments are tiered.
func fillTier(c *harness.Cluster, topic string, count, segmentBytes int) (records int64) {
	records = int64(count * segmentBytes / tierRecord)
	fillRange(c, topic, records, tiered(fmt.Sprint("segment.bytes=", segmentBytes))...)
	awaitTier(c, topic)
	return records
}

// consume reads the offsets of range 0 from one to before another, with a default client. It ends early with ctx.
func consume(ctx context.Context, c *harness.Cluster, topic string, from, to int64) {
	cl := client(c, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
	defer cl.Close()
	for from < to && ctx.Err() == nil {
		from += int64(cl.PollFetches(ctx).NumRecords())
	}
}

// startReaders runs 200 kcat on the topic "old", half of them from its start. They have the lowest priority, because
// real clients run on other machines.
func startReaders(b *testing.B, c *harness.Cluster, records int64) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	for i := range int64(200) {
		cmd := exec.CommandContext(ctx, "nice", "-n", "19", "kcat", "-C", "-b", c.Bootstrap()[0], "-t", "old", "-p", "0",
			"-o", fmt.Sprint(i%2*i*records/200), "-f", "%o")
		must(0, cmd.Start())
		wg.Go(func() {
			if err := cmd.Wait(); ctx.Err() == nil {
				b.Errorf("kcat has ended: %v", err)
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// startTierBench has the topic "old" with 512 MiB, which is twice the cache.
func startTierBench(b *testing.B, url string) (_ *bench, records int64) {
	c := harness.Start(b, harness.Options{Nodes: 1, Flags: storeFlags(b, url, "--backup-interval", "24h")})
	return &bench{B: b, c: c, url: url}, fillTier(c, "old", 8, 64<<20)
}

// BenchmarkTierRead compares a consumer of tiered records with a plain download of their objects, four at a time. Both
// go through the same proxy. "local" is the same consumer without tiering.
func BenchmarkTierRead(tb *testing.B) {
	var delay atomic.Int64
	direct, _ := seaweed(tb)
	b, records := startTierBench(tb, delayed(tb, direct, &delay))
	s, f := openStore(b, b.url, 0), figures{}
	objects, _ := segments(b.c, "old")
	fillRange(b.c, "local", records)
	settle()
	for range benchTurns {
		plain := seconds(func() {
			parallel.For(len(objects), 4, func(i int) {
				body := must(s.Get(b.Context(), objects[i].File, 0, objstore.All))
				defer body.Close()
				must(io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20)))
			})
		})
		f.add("plain-MB/s", float64(records*tierRecord)/plain/1e6)
		f.add("local/plain", plain/seconds(func() { consume(b.Context(), b.c, "local", 0, records) }))
		for _, ms := range []time.Duration{0, 30} {
			delay.Store(int64(ms * time.Millisecond))
			f.add(fmt.Sprintf("read-%dms/plain", ms), plain/seconds(func() { consume(b.Context(), b.c, "old", 0, records) }))
		}
		delay.Store(0)
	}
	f.report(tb)
}

// downloadPlainly reads objects for 5 seconds at a rate in bytes a second, without a node.
func (b *bench) downloadPlainly(objects []adminapi.Segment, rate float64) {
	const part = 2 << 20
	s, throttle := openStore(b, b.url, 0), budget.NewThrottle(rate)
	for i, began := 0, time.Now(); time.Since(began) < 5*time.Second; i++ {
		must(0, throttle.Take(b.Context(), part))
		body := must(s.Get(b.Context(), objects[i%2].File, int64(i/2%30)*part, part))
		must(io.Copy(io.Discard, body))
		must(0, body.Close())
	}
}

// BenchmarkTierLatency compares a producer next to 200 readers of tiered records with the same producer alone. The
// store shares the cores, so it also measures what a plain download at the readers' rate does to the producer.
func BenchmarkTierLatency(tb *testing.B) {
	url, _ := seaweed(tb)
	b, records := startTierBench(tb, url)
	createTopic(b.c, "live", 1)
	f, n := figures{}, b.c.Nodes[0]
	objects, _ := segments(b.c, "old")
	for range benchTurns {
		without := b.p99During(func() { time.Sleep(5 * time.Second) })
		ctx, stopWriting := context.WithCancel(b.Context())
		writing := client(b.c) // so that the node never counts as idle while the readers run
		var writer sync.WaitGroup
		writer.Go(func() {
			for range wait.Ticks(ctx, 200*time.Millisecond) {
				writing.ProduceSync(ctx, &kgo.Record{Topic: "live"})
			}
		})
		stop := startReaders(tb, b.c, records)
		time.Sleep(10 * time.Second) // while they connect
		var fetched float64
		during := b.p99During(func() {
			fetched = -must(n.Metric(`vtop_topic_fetched_bytes_total{topic="old"}`))
			time.Sleep(5 * time.Second)
			fetched += must(n.Metric(`vtop_topic_fetched_bytes_total{topic="old"}`))
		})
		stop()
		stopWriting()
		writer.Wait()
		f.add("p99-200-readers/without", during/without)
		f.add("p99-plain-download/without", b.p99During(func() { b.downloadPlainly(objects, fetched/5) })/without)
		f.add("p99-without-ms", without)
		f.add("readers-MiB/s", fetched/5/(1<<20))
	}
	f.report(tb)
}

// BenchmarkTierGrowth compares a topic with one that has ten times as many tiered segments: the time to replace a node,
// and the time until a restored cluster serves its first record.
func BenchmarkTierGrowth(b *testing.B) {
	url, _ := seaweed(b)
	var results [2]figures
	for i, count := range []int{32, 320} {
		flags := storeFlags(b, url, "--backup-interval", "24h")
		c, f := harness.Start(b, harness.Options{Nodes: 3, Flags: flags}), figures{}
		fillTier(c, "old", count, 1<<20)
		ctl(c, 0, "backup", "now")
		for range 3 { // always the same node, because it may not be a Raft voter again yet
			f.add("replace", seconds(func() { wipe(c, c.Nodes[0], "old") }))
		}
		source := must(c.Status()).ClusterID
		destroy(c)
		for range 3 {
			c := harness.Start(b, harness.Options{Nodes: 1, Flags: flags})
			f.add("restore", seconds(func() {
				ctl(c, 0, "restore", "--cluster", source)
				consume(b.Context(), c, "old", 0, 1)
			}))
			destroy(c)
		}
		results[i] = f
	}
	for name, small := range results[0] {
		large := results[1][name]
		slices.Sort(small)
		slices.Sort(large)
		b.Logf("%s takes %.2f s, and %.2f s at ten times the segments", name, small, large)
		b.ReportMetric(large[1]/small[1], name+"-10x/1x")
	}
}

// BenchmarkTierMemory reports the peak memory of a node while 20 readers go through a topic as large as its cache, and
// at ten times the segments and the readers. "live" is the heap after a garbage collection at the end.
func BenchmarkTierMemory(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 1, Flags: storeFlags(b, b.TempDir(), "--backup-interval", "24h")})
	for _, scale := range []int64{1, 10} {
		topic := fmt.Sprint("times", scale)
		records, readers := fillTier(c, topic, int(256*scale), 1<<20), 20*scale
		c.Nodes[0].Stop(limit)
		c.Nodes[0].Start()
		c.WaitReady()
		parallel.For(int(readers), int(readers), func(i int) {
			kcat(c, "", "-C", "-t", topic, "-p", "0", "-o", fmt.Sprint(int64(i)*records/readers), "-c",
				fmt.Sprint(records/readers), "-X", "queued.max.messages.kbytes=4096", "-f", "%o ")
		})
		b.ReportMetric(float64(c.Nodes[0].PeakRSS())/(1<<20), fmt.Sprintf("peak-MiB-%dx", scale))
		must(0, must(http.Get("http://"+c.Nodes[0].Admin+"/debug/pprof/heap?gc=1")).Body.Close())
		b.ReportMetric(must(c.Nodes[0].Metric("go_memstats_heap_alloc_bytes"))/(1<<20), fmt.Sprintf("live-MiB-%dx", scale))
	}
}
