//go:build cluster

package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// The figures of docs/install.md, for the default settings.
const (
	memoryCap      = 1 << 30
	budgetMemory   = 2 * (128 + 128 + 64) << 20 // the garbage collector can double the budgets
	connectionCost = 128 << 10
)

// One ordinary producer and consumer are served next to unfriendly clients of every kind, and then next to ten times as
// many. VTOP_NEIGHBOURS sets how long each of the two phases lasts.
func TestNeighbours_CannotHurtAnOrdinaryClient(t *testing.T) {
	phase := 8 * time.Second
	if text := os.Getenv("VTOP_NEIGHBOURS"); text != "" {
		var err error
		if phase, err = time.ParseDuration(text); err != nil {
			t.Fatalf("VTOP_NEIGHBOURS: %v", err)
		}
	}
	c := harness.Start(t, withMemoryCap(t, harness.Options{Nodes: 1}))
	n, crowd := c.Nodes[0], newCrowd(t, c)
	client := defaultClient(t, c, kgo.ConsumeTopics("ordinary"))
	roundTrips(t, client, 0)
	idle := n.RSS()
	var peaks []int64
	for _, more := range []int{100, 900} {
		n.ResetPeak()
		crowd.grow(more)
		trips, worst := roundTrips(t, client, phase)
		peaks = append(peaks, n.PeakRSS())
		t.Logf("%d neighbours: %d round trips, the slowest in %s; %d MiB resident, %d when idle; %d answers to neighbours",
			crowd.size, trips, worst.Round(time.Millisecond), n.PeakRSS()>>20, idle>>20, crowd.answers.Load())
		if most := idle + budgetMemory + int64(crowd.size)*connectionCost; !n.Runs() || n.PeakRSS() > most {
			t.Fatalf("the node runs: %t, with %d MiB; want at most %d", n.Runs(), n.PeakRSS()>>20, most>>20)
		}
	}
	if most := peaks[0] + int64(crowd.size)*9/10*connectionCost; peaks[1] > most {
		t.Errorf("ten times the neighbours need %d MiB instead of %d, want at most %d", peaks[1]>>20, peaks[0]>>20, most>>20)
	}
	for _, counter := range []string{"reread_responses_total", "evicted_connections_total"} {
		if count, err := n.Metric("vtop_kafka_" + counter); count == 0 || crowd.answers.Load() == 0 {
			t.Errorf("%s is %.0f, %v: the neighbours have not filled the budgets", counter, count, err)
		}
	}
}

// withMemoryCap runs the nodes in a new cgroup below that of the test, if it can.
func withMemoryCap(t *testing.T, opt harness.Options) harness.Options {
	groups, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		file, ok := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[parts[1]]
		parent := filepath.Join("/sys/fs/cgroup", parts[1], parts[2])
		if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); !ok || err != nil {
			continue
		}
		dir := filepath.Join(parent, fmt.Sprint("vtop-test-", os.Getpid()))
		if os.Mkdir(dir, 0o755) != nil {
			continue
		}
		t.Cleanup(func() { _ = os.Remove(dir) })
		if os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(memoryCap)), 0) == nil {
			opt.Wrap = func(*harness.Node) []string {
				return []string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, dir}
			}
			return opt
		}
	}
	t.Log("cannot create a memory cgroup, so only GOMEMLIMIT caps the node")
	opt.Env = []string{fmt.Sprint("GOMEMLIMIT=", memoryCap/4*3)}
	return opt
}

// roundTrips writes a record and reads it back, at least twenty times. Every other record needs the request budget.
func roundTrips(t *testing.T, client *kgo.Client, d time.Duration) (trips int, worst time.Duration) {
	for start := time.Now(); trips < 20 || time.Since(start) < d; trips++ {
		value := make([]byte, 10+trips%2*(500<<10))
		_, _ = rand.Read(value)
		ctx, cancel := harness.WithLimit(t.Context(), time.Minute)
		began := time.Now()
		err := client.ProduceSync(ctx, &kgo.Record{Topic: "ordinary", Value: value}).FirstErr()
		got := client.PollFetches(ctx).Records()
		if cancel(); err != nil || len(got) != 1 || !bytes.Equal(got[0].Value, value) {
			t.Fatalf("round trip %d: read %d records after %s: %v", trips, len(got), time.Since(began), err)
		}
		worst = max(worst, time.Since(began))
		time.Sleep(20 * time.Millisecond)
	}
	return trips, worst
}

// crowd runs unfriendly clients until the test ends. Each connects again if the node closes its connection.
type crowd struct {
	addr    string
	ctx     context.Context
	running sync.WaitGroup
	size    int
	answers atomic.Int64

	fetch, write, hugeWrite, expanding, search, repeated []byte
}

func newCrowd(t *testing.T, c *harness.Cluster) *crowd {
	for topic, ranges := range map[string]int{"ordinary": 1, "backlog": 8, "other": 1} {
		createTopic(t, c, topic, ranges, 1)
	}
	produce := func(topic string, index int32, codec batch.Codec, size int) *kmsg.ProduceRequest {
		req := harness.ProduceRequest(topic, index, 1, 0)
		req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{Codec: codec,
			Records: []batch.Record{{Timestamp: 1, Value: make([]byte, size)}, {Timestamp: 2}}})
		return req
	}
	fetch, expanding := kmsg.NewPtrFetchRequest(), produce("other", 0, batch.CodecZstd, 120e6)
	fetch.Version, fetch.MaxBytes, fetch.Topics = 12, 50<<20, []kmsg.FetchRequestTopic{{Topic: "backlog"}}
	writes := []*kmsg.ProduceRequest{expanding}
	for i := range int32(8) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = i, 1<<20
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, p)
		writes = append(writes, produce("backlog", i, batch.CodecNone, 1e6))
	}
	prepareNeighbours(t, c, writes)
	encode := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }
	w := &crowd{addr: c.Nodes[0].Kafka, ctx: t.Context(), fetch: encode(fetch), expanding: encode(expanding),
		write:     encode(produce("other", 0, batch.CodecNone, 1e6)),
		hugeWrite: encode(produce("other", 0, batch.CodecNone, 99<<20)),
		search: encode(&kmsg.ListOffsetsRequest{Version: 1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "other",
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: 2}}}}}),
		repeated: encode(&kmsg.OffsetFetchRequest{Version: 5, Group: "g",
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "other", Partitions: make([]int32, 99_000)}}})}
	t.Cleanup(w.running.Wait)
	return w
}

// prepareNeighbours stores the records, and an offset with 4 KiB of metadata.
func prepareNeighbours(t *testing.T, c *harness.Cluster, writes []*kmsg.ProduceRequest) {
	raw := harness.DialRaw(t, c.Nodes[0].Kafka)
	until := func(req kmsg.Request, code func(kmsg.Response) int16) {
		c.Eventually(time.Minute, kmsg.NameForKey(req.Key()), func() error {
			resp, err := raw.Ask(req, 0)
			if err == nil && code(resp) != 0 {
				err = fmt.Errorf("code %d", code(resp))
			}
			return err
		})
	}
	for _, req := range writes {
		until(req, func(r kmsg.Response) int16 { return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode })
	}
	until(&kmsg.OffsetCommitRequest{Version: 2, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: "other", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Metadata: new(strings.Repeat("x", 4096))}}}}},
		func(r kmsg.Response) int16 { return r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode })
}

// grow adds n stopped readers, n slow writers and n idle connections, and fewer of each kind that keeps the node busy.
func (w *crowd) grow(n int) {
	w.start(n, func(conn net.Conn) { _, _ = conn.Write(w.fetch); <-w.ctx.Done() })
	w.start(n*9/10, func(conn net.Conn) { w.trickle(conn, w.write, len(w.write)-1000) })
	w.start(n/10, func(conn net.Conn) { w.trickle(conn, w.hugeWrite, 4<<20) })
	w.start(n, func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) })
	w.start(n/20, func(conn net.Conn) {
		for _, err := conn.Write(w.fetch); err == nil && w.pause(); {
			_, err = io.CopyN(io.Discard, conn, 100<<10)
		}
	})
	for _, request := range [][]byte{w.expanding, w.search, w.repeated} {
		w.start(n/20, func(conn net.Conn) {
			for w.ask(conn, request) && w.pause() {
				w.answers.Add(1)
			}
		})
	}
}

func (w *crowd) start(n int, client func(net.Conn)) {
	w.size += n
	for range n {
		conn, err := net.Dial("tcp", w.addr)
		w.running.Go(func() {
			for {
				if err == nil {
					open := conn
					stop := context.AfterFunc(w.ctx, func() { _ = open.Close() })
					client(open)
					stop()
					_ = open.Close()
				}
				if !w.pause() {
					return
				}
				conn, err = net.Dial("tcp", w.addr)
			}
		})
	}
}

// pause reports whether the test still runs after a second.
func (w *crowd) pause() bool {
	select {
	case <-w.ctx.Done():
		return false
	case <-time.After(time.Second):
		return true
	}
}

// trickle sends the first bytes of a request quickly, and then one each second.
func (w *crowd) trickle(conn net.Conn, request []byte, first int) {
	_ = conn.(*net.TCPConn).SetWriteBuffer(64 << 10) // spares the machine's memory for sockets
	for _, err := conn.Write(request[:first]); err == nil && first < len(request) && w.pause(); first++ {
		_, err = conn.Write(request[first : first+1])
	}
}

func (w *crowd) ask(conn net.Conn, request []byte) bool {
	var size uint32
	_, err := conn.Write(request)
	if err == nil && binary.Read(conn, binary.BigEndian, &size) == nil {
		_, err = io.CopyN(io.Discard, conn, int64(size))
		return err == nil
	}
	return false
}
