//go:build cluster

package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	kib = 1 << 10
	gib = 1 << 30
	// storedBytes is the size of a topic that a row reads.
	storedBytes = 300 << 20
)

var (
	vtopBuilds  = []string{"vtop", "baseline", "release"}
	withKafka   = slices.Concat(vtopBuilds, []string{"kafka", "kafka-sync"})
	servers     = slices.Concat(withKafka, []string{"nats", "nats-sync"})
	withRelay   = slices.Concat(servers, []string{"relay", "relay-append"})
	withQuorum  = slices.Concat(servers, []string{"quorum"})
	byteFigures = []figure{{"MB/s", true}, {"CPU s/GiB", false}}
	percentiles = []figure{{"p50 ms", false}, {"p99 ms", false}}
)

var peerRows = []row{
	{name: "bytes-1k", title: "a pipelined producer, records of 1 KiB", peers: withRelay, figures: byteFigures,
		prepare: pipelined(kib)},
	{name: "bytes-16k", title: "a pipelined producer, records of 16 KiB", peers: withRelay, figures: byteFigures,
		prepare: pipelined(16 * kib)},
	{name: "consume", title: "a consumer, from the disk and then from memory", prepare: consuming,
		peers: slices.Concat(vtopBuilds, []string{"kafka", "nats"}), // syncs make no difference to a reader
		figures: []figure{{"disk, MB/s", true}, {"disk, CPU s/GiB", false}, {"memory, MB/s", true},
			{"memory, CPU s/GiB", false}}},
	{name: "steady", title: "2,000 records of 1 KiB a second over 12 ranges, and a consumer", peers: withQuorum,
		figures: slices.Concat([]figure{{"CPU ms/record", false}}, percentiles), prepare: steady},
	{name: "sync", title: "one synchronous producer", peers: withQuorum, figures: percentiles, prepare: oneByOne,
		latency: true},
	{name: "tail", title: "500 records a second, just after large writes", peers: withQuorum, figures: percentiles,
		prepare: afterBulk, latency: true},
	{name: "mixed", title: "500 records a second, alone and next to bulk writes and a reader of cold records",
		peers: withQuorum, prepare: nextToBulk, latency: true,
		figures: []figure{{"p50 ms", false}, {"p99 ms", false}, {"p99 ms alone", false}, {"bulk MB/s", true}}},
	{name: "perf-test", title: "kafka-producer-perf-test, records of 1 KiB", peers: withKafka, figures: byteFigures,
		prepare: perfTest},
	{name: "start", title: "an empty cluster, from its start to the first acknowledgement", peers: vtopBuilds,
		figures: []figure{{"s", false}, {"s without the wait", false}}, prepare: firstStart},
}

// fill writes with a bulk producer until ctx ends or it has sent limit bytes. It returns the bytes and their rate.
func fill(ctx context.Context, t *stream, size int, limit int) (bytes int, mb float64) {
	p, value, began := t.connect(true), harness.Payload(1, size), time.Now()
	defer p.close()
	for ; bytes < limit && ctx.Err() == nil; bytes += size {
		p.send(value, func() {})
	}
	p.flush()
	return bytes, float64(bytes) / 1e6 / time.Since(began).Seconds()
}

func fillFor(length time.Duration, t *stream, size int) (bytes int, mb float64) {
	ctx, cancel := context.WithTimeout(context.Background(), length)
	defer cancel()
	return fill(ctx, t, size, 16*gib)
}

// pace sends records of 1 KiB at a fixed rate for one turn, and returns the percentiles of their latency in ms.
func pace(p producer, perSecond int) (p50, p99 float64) {
	times := make([]time.Duration, perSecond*int(peerTurn/time.Second))
	value, began := harness.Payload(1, kib), time.Now()
	for i := range times {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(perSecond))))
		sent := time.Now()
		p.send(value, func() { times[i] = time.Since(sent) })
	}
	p.flush()
	return inMillis(times)
}

func inMillis(times []time.Duration) (p50, p99 float64) {
	median, tail := quantiles(times)
	return millis(median), millis(tail)
}

// topic creates a topic for the rest of the row.
func (s *session) topic(p *peer, ranges int32) *stream {
	t := p.create(ranges)
	s.atEnd(t.remove)
	return t
}

// stored creates a topic with storedBytes of records.
func (s *session) stored(p *peer) *stream {
	t := s.topic(p, ranges)
	fill(s.Context(), t, kib, storedBytes)
	time.Sleep(t.lag)
	return t
}

// producer returns a producer of single records that has found its leaders.
func (s *session) producer(t *stream) producer {
	p := t.connect(false)
	s.atEnd(p.close)
	for range 200 {
		p.send(harness.Payload(1, kib), func() {})
		p.flush()
	}
	return p
}

// bulkSide returns the peer that takes the large writes next to p. The bare quorum has the relay for that.
func (s *session) bulkSide(p *peer) *peer {
	if p.name == "quorum" {
		return s.peers.start("relay-append")
	}
	return p
}

// follow consumes a topic in the background until stop is called. It does nothing for a bare reference.
func follow(t *stream, got func(bytes int)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reading sync.WaitGroup
	if t.read != nil {
		reading.Go(func() { t.read(ctx, got) })
	}
	return func() { cancel(); reading.Wait() }
}

func pipelined(size int) func(*session, *peer) func() []float64 {
	return func(s *session, p *peer) func() []float64 {
		return func() []float64 {
			t := p.create(ranges)
			defer t.remove()
			before := t.cpu(s.B)
			bytes, mb := fillFor(peerTurn, t, size)
			time.Sleep(t.lag)
			return []float64{mb, (t.cpu(s.B) - before) * gib / float64(bytes)}
		}
	}
}

func consuming(s *session, p *peer) func() []float64 {
	t := s.stored(p)
	once := func() []float64 {
		var read atomic.Int64
		ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
		defer cancel()
		before, began := t.cpu(s.B), time.Now()
		t.read(ctx, func(bytes int) {
			if read.Add(int64(bytes)) >= storedBytes {
				cancel()
			}
		})
		if read.Load() < storedBytes {
			s.Fatalf("read %d of %d bytes from %s", read.Load(), storedBytes, p.name)
		}
		return []float64{storedBytes / 1e6 / time.Since(began).Seconds(), (t.cpu(s.B) - before) * gib / storedBytes}
	}
	return func() []float64 {
		t.evict()
		return append(once(), once()...)
	}
}

func steady(s *session, p *peer) func() []float64 {
	const perSecond = 2000
	t := s.topic(p, 12)
	writer := s.producer(t)
	s.atEnd(follow(t, func(int) {}))
	return func() []float64 {
		before := t.cpu(s.B)
		p50, p99 := pace(writer, perSecond)
		return []float64{(t.cpu(s.B) - before) * 1e3 / perSecond / peerTurn.Seconds(), p50, p99}
	}
}

func oneByOne(s *session, p *peer) func() []float64 {
	writer, value, acknowledged := s.producer(s.topic(p, 1)), harness.Payload(1, kib), make(chan struct{}, 1)
	return func() []float64 {
		p50, p99 := inMillis(timeEach(peerTurn/2, func() {
			writer.send(value, func() { acknowledged <- struct{}{} })
			<-acknowledged
		}))
		return []float64{p50, p99}
	}
}

func afterBulk(s *session, p *peer) func() []float64 {
	writer := s.producer(s.topic(p, 1))
	return func() []float64 {
		bulk := s.bulkSide(p).create(ranges)
		defer bulk.remove()
		fillFor(peerTurn/3, bulk, 16*kib)
		p50, p99 := pace(writer, 500)
		return []float64{p50, p99}
	}
}

func nextToBulk(s *session, p *peer) func() []float64 {
	writer, cold := s.producer(s.topic(p, 1)), &stream{}
	if p.name != "quorum" {
		cold = s.stored(p)
	}
	return func() []float64 {
		_, alone := pace(writer, 500)
		bulk := s.bulkSide(p).create(ranges)
		defer bulk.remove()
		cold.evict()
		var mb float64
		var busy sync.WaitGroup
		busy.Go(func() { _, mb = fillFor(peerTurn, bulk, 16*kib) })
		defer follow(cold, func(int) {})()
		p50, p99 := pace(writer, 500)
		busy.Wait()
		return []float64{p50, p99, alone, mb}
	}
}

var perfTestRate = regexp.MustCompile(`(?m)^\d+ records sent, ([\d.]+) records/sec.*99th`)

// perfTest starts a new JVM for each turn, so the client is never warm.
func perfTest(s *session, p *peer) func() []float64 {
	const records = 200_000
	jars, err := external.KafkaJars()
	if err != nil {
		s.Fatal(err)
	}
	return func() []float64 {
		t := p.create(ranges)
		defer t.remove()
		before := t.cpu(s.B)
		out, err := external.Java(filepath.Join(jars, "*"), "-XX:TieredStopAtLevel=4", "-Duser.language=en",
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "org.apache.kafka.tools.ProducerPerformance", "--topic", t.name,
			"--num-records", fmt.Sprint(records), "--record-size", fmt.Sprint(kib), "--throughput", "-1", "--bootstrap-server",
			strings.Join(t.seeds, ","), "--command-property", "acks=all", "batch.size=524288", "linger.ms=10").CombinedOutput()
		found := perfTestRate.FindSubmatch(out)
		if err != nil || found == nil {
			s.Fatalf("kafka-producer-perf-test against %s: %v: %s", p.name, err, out)
		}
		perSecond, _ := strconv.ParseFloat(string(found[1]), 64)
		time.Sleep(t.lag)
		return []float64{perSecond * kib / 1e6, (t.cpu(s.B) - before) * gib / records / kib}
	}
}

// firstStart measures with the default of --bootstrap-wait, and then with 0s.
func firstStart(s *session, p *peer) func() []float64 {
	once := func(wait bool) float64 {
		c, began := harness.New(s.B, harness.Options{Nodes: 3, Bin: p.bin}), time.Now()
		for _, n := range c.Nodes {
			if args := n.Args(); wait {
				at := slices.Index(args, "--bootstrap-wait")
				n.Bare = slices.Delete(args, at, at+2)
			}
			n.Start()
			defer n.Kill()
		}
		for _, n := range c.Nodes {
			for n.Runs() && n.Get("/readyz", nil) != nil {
				time.Sleep(5 * time.Millisecond)
			}
		}
		client := newClient(s.B, append(harness.ClientOptions(c.Bootstrap()), kgo.ProducerLinger(0))...)
		defer client.Close()
		if _, err := kadm.NewClient(client).CreateTopic(s.Context(), 1, 3, nil, "first"); err != nil {
			s.Fatal(err)
		}
		if err := client.ProduceSync(s.Context(), &kgo.Record{Topic: "first"}).FirstErr(); err != nil {
			s.Fatal(err)
		}
		return time.Since(began).Seconds()
	}
	return func() []float64 { return []float64{once(true), once(false)} }
}
