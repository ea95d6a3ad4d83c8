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
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/parallel"
	"github.com/vtop-log/vtop/test/harness"
)

// medians collects the results of a benchmark's turns.
type medians map[string][]float64

func (m medians) add(name string, value float64) { m[name] = append(m[name], value) }

func (m medians) report(b *testing.B) {
	for name, all := range m {
		slices.Sort(all)
		b.Logf("%s: %.3g", name, all)
		b.ReportMetric(all[len(all)/2], name)
	}
}

// delayed returns the store behind a proxy that holds each request for the time in delay.
func delayed(b *testing.B, s store, delay *atomic.Int64) store {
	prefix, endpoint, _ := strings.Cut(s.url, "endpoint=")
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(endpoint)))
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {} // nodes are killed during their requests
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(time.Duration(delay.Load()))
		proxy.ServeHTTP(w, r)
	}))
	b.Cleanup(server.Close)
	return storeAt(b, prefix+"endpoint="+server.URL)
}

const tierRecord = 64 << 10

// fillRange creates a topic with one range, and writes records of tierRecord bytes.
func fillRange(c *harness.Cluster, topic string, records int64, settings ...string) {
	createTopic(c, topic, 1, settings...)
	cl, value := client(c, plainBatches, kgo.ProducerBatchMaxBytes(4*tierRecord)), make([]byte, tierRecord)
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
	ctl(c, "seal", topic+"/0")
	ctl(c, "backup", "now")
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

// BenchmarkTierRead compares a consumer of tiered records with a plain download of their objects, four at a time. Both
// go through the same proxy. The topic is larger than the cache. "local" is the same consumer without tiering.
func BenchmarkTierRead(b *testing.B) {
	var delay atomic.Int64
	s, m := delayed(b, seaweed(b), &delay), medians{}
	c := harness.Start(b, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "24h")})
	records := fillTier(c, "old", 8, 64<<20)
	objects, _ := segments(c, "old")
	createTopic(c, "live", 1)
	fillRange(c, "local", records)
	live := client(c, kgo.ProducerLinger(0))
	for range 3 {
		plain := seconds(func() {
			parallel.For(len(objects), 4, func(i int) {
				body := must(s.Get(b.Context(), objects[i].File))
				defer body.Close()
				must(io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20)))
			})
		})
		m.add("plain-MB/s", float64(records*tierRecord)/plain/1e6)
		m.add("local/plain", plain/seconds(func() { consume(b.Context(), c, "local", 0, records) }))
		for _, ms := range []time.Duration{0, 30} {
			delay.Store(int64(ms * time.Millisecond))
			m.add(fmt.Sprintf("read-%dms/plain", ms), plain/seconds(func() { consume(b.Context(), c, "old", 0, records) }))
		}
		delay.Store(0)
	}
	for range 3 {
		without := p99During(c, live, func() { time.Sleep(5 * time.Second) })
		stop := startReaders(b, c, records)
		p99During(c, live, func() { time.Sleep(10 * time.Second) }) // while the readers connect
		during := p99During(c, live, func() { time.Sleep(5 * time.Second) })
		stop()
		m.add("p99-200-readers/without", during/without)
		m.add("p99-without-ms", without*1e3)
	}
	b.ReportMetric(float64(c.Nodes[0].PeakRSS())/(1<<20), "peak-MiB")
	m.report(b)
}

// BenchmarkTierGrowth compares a topic with one that has ten times as many tiered segments: the time until a restored
// cluster serves its first record, and the time to replace a node.
func BenchmarkTierGrowth(b *testing.B) {
	s := seaweed(b)
	var results [2]map[string]float64
	for i, count := range []int{32, 320} {
		flags := s.flags("--backup-interval", "24h")
		c, m := harness.Start(b, harness.Options{Nodes: 3, Flags: flags}), medians{}
		fillTier(c, "old", count, 1<<20)
		ctl(c, "backup", "now")
		for range 3 {
			n := c.Nodes[0] // always the same, because it may not be a Raft voter again yet
			n.Kill()
			must(0, os.RemoveAll(n.Dir))
			m.add("replace", seconds(func() { replace(c, n, "old") }))
		}
		source := backups(c).ClusterID
		destroy(c)
		for range 3 {
			c := harness.Start(b, harness.Options{Nodes: 1, Flags: flags})
			m.add("restore", seconds(func() {
				ctl(c, "restore", "--from", s.url, "--cluster", source)
				consume(b.Context(), c, "old", 0, 1)
			}))
			destroy(c)
		}
		results[i] = map[string]float64{}
		for name, all := range m {
			slices.Sort(all)
			b.Logf("%d segments: %s takes %.2f s", count, name, all)
			results[i][name] = all[len(all)/2]
		}
	}
	for name, small := range results[0] {
		b.ReportMetric(results[1][name]/small, name+"-10x/1x")
	}
}

// BenchmarkTierMemory reports the peak memory of a node that serves a topic as large as its cache, and ten times that.
func BenchmarkTierMemory(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 1, Flags: storeAt(b, b.TempDir()).flags("--backup-interval", "24h")})
	for _, count := range []int{256, 2560} {
		topic := fmt.Sprint("segments", count)
		records := fillTier(c, topic, count, 1<<20)
		c.Nodes[0].Stop(limit)
		c.Nodes[0].Start()
		consume(b.Context(), c, topic, 0, records)
		b.ReportMetric(float64(c.Nodes[0].PeakRSS())/(1<<20), fmt.Sprint("peak-MiB-at-", count))
	}
}
