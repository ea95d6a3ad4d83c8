//go:build cluster

package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/bench/internal/compare"
	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/bench/internal/workers"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	activeRanges = 1000
	queueMembers = 10
)

// BenchmarkQueueFailover kills a node of a cluster that gets writes to 1,000 ranges, in turns with and without a share
// group that accepts them. As in BenchmarkFailover, the clients refresh their metadata as often as possible.
func BenchmarkQueueFailover(b *testing.B) {
	rounds := countFrom(b, "VTOP_BENCH_ROUNDS", 2, 1)
	c := harness.Start(b, harness.Options{Nodes: 3})
	makeTopic(b, c.Bootstrap(), "ledger", activeRanges)
	f := &queueFailover{b: b, c: c, group: workers.New(b, c.Bootstrap(), "ledger"), seconds: map[failoverKey][]float64{}}
	f.client = newClient(b, append(harness.ClientOptions(c.Bootstrap()), kgo.DefaultProduceTopic("ledger"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	f.probe = harness.StartLedger(b, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, Size: 1024, InFlight: 8, PerSecond: 200})
	load := harness.StartLedger(b, c.Bootstrap(), "ledger", harness.LedgerOptions{
		Base: 1, Ranges: activeRanges - 1, Size: 100, InFlight: activeRanges, PerSecond: activeRanges})
	for range rounds * b.N {
		for _, queue := range []bool{false, true} {
			if queue {
				accept := func(context.Context, kgo.Fetches) {} // the next poll does that
				f.group.Join(queueMembers, accept, harness.ClientOptions(c.Bootstrap())...)
			}
			f.kill(failoverKey{queue: queue})
			f.kill(failoverKey{queue: queue, onLeader: true})
			f.group.Stop()
		}
	}
	f.probe.Stop(time.Minute)
	load.Stop(time.Minute)
	f.print()
}

type queueFailover struct {
	b      *testing.B
	c      *harness.Cluster
	client *kgo.Client
	// probe writes to range 0.
	probe   *harness.Ledger
	group   *workers.Group
	seconds map[failoverKey][]float64
}

type failoverKey struct {
	figure          string
	onLeader, queue bool
}

// The figures of BenchmarkQueueFailover: what has happened on the ranges of the killed node.
const (
	oneWritten    = "a write to one range"
	allWritten    = "a write to each range"
	firstAccepted = "an acceptance in any range"
	allSent       = "an acceptance is sent for each range"
	allAccepted   = "an acceptance in each range"
)

// kill measures one failover, and starts the node again.
func (f *queueFailover) kill(key failoverKey) {
	victim, before, led := f.place(key.onLeader)
	if key.queue {
		all := make([]int32, activeRanges)
		for i := range all {
			all[i] = int32(i)
		}
		for range 2 { // the first acceptances may be those of a backlog
			f.group.Watch()
			f.group.AwaitRanges(all)
		}
	}
	f.probe.WaitMore(200, time.Minute)
	var records []*kgo.Record
	for _, index := range led {
		records = append(records, &kgo.Record{Partition: index})
	}
	killed := time.Now()
	note := func(figure string, at time.Time) {
		key.figure = figure
		f.seconds[key] = append(f.seconds[key], at.Sub(killed).Seconds())
	}
	victim.Kill()
	f.group.Watch()
	ctx, cancel := context.WithTimeout(f.b.Context(), time.Minute)
	defer cancel()
	// The first record is left out, because the probe must be the only writer of range 0.
	if err := f.client.ProduceSync(ctx, records[1:]...).FirstErr(); err != nil {
		f.b.Fatalf("write to the ranges of %s after its kill: %v", victim.Name, err)
	}
	note(allWritten, time.Now())
	if key.queue {
		times := f.group.AwaitRanges(led)
		note(firstAccepted, times[0].Answered)
		note(allSent, slices.MaxFunc(times, func(a, b workers.Acceptance) int { return a.Sent.Compare(b.Sent) }).Sent)
		note(allAccepted, times[len(times)-1].Answered)
	}
	f.probe.WaitMore(50, time.Minute)
	_, after := f.c.Holder("ledger", 0)
	note(oneWritten, firstUnder(f.b, f.c, f.probe, before.Epoch, after.Epoch))
	victim.Start()
	victim.WaitReady()
	f.c.WaitInSync("ledger", time.Minute)
}

// place spreads the leaders evenly. It returns the holder of range 0, that lease, and all its ranges in order.
func (f *queueFailover) place(onLeader bool) (victim *harness.Node, lease harness.Lease, led []int32) {
	f.c.Eventually(time.Minute, "the preferred leaders", func() error {
		topics, err := kadm.NewClient(f.client).ElectLeaders(f.b.Context(), kadm.ElectPreferredReplica, nil)
		for _, r := range topics["ledger"] {
			if err == nil && !errors.Is(r.Err, kerr.ElectionNotNeeded) {
				err = r.Err
			}
		}
		return err
	})
	f.c.WaitInSync("ledger", time.Minute)
	victim, lease = f.c.PlaceHolder("ledger", onLeader)
	leases, err := f.c.Leases("ledger")
	if err != nil {
		f.b.Fatal(err)
	}
	for _, l := range leases {
		if l.Holder == victim.Name {
			led = append(led, l.Range)
		}
	}
	if len(led) < activeRanges/4 {
		f.b.Fatalf("%s leads %d of %d ranges, want about a third", victim.Name, len(led), activeRanges)
	}
	slices.Sort(led)
	return victim, lease, led
}

func (f *queueFailover) print() {
	summary := func(seconds []float64) string {
		if len(seconds) == 0 {
			return "-"
		}
		return fmt.Sprintf("%.0f (%.0f to %.0f)", 1e3*measure.Median(seconds), 1e3*slices.Min(seconds),
			1e3*slices.Max(seconds))
	}
	fmt.Printf("\nms from kill -9 of a node that leads a third of %d ranges: median (min to max)\n", activeRanges)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "  RAFT LEADER\tUNTIL\tWITH THE GROUP\tWITHOUT\tRATIO OF THE MEDIANS")
	for _, onLeader := range []bool{false, true} {
		for _, figure := range []string{oneWritten, allWritten, firstAccepted, allSent, allAccepted} {
			with := f.seconds[failoverKey{figure, onLeader, true}]
			without := f.seconds[failoverKey{figure, onLeader, false}]
			ratio := "-"
			if len(without) > 0 {
				ratio = fmt.Sprintf("%.2f", measure.Median(with)/measure.Median(without))
			}
			fmt.Fprintf(w, "  %t\t%s\t%s\t%s\t%s\n", onLeader, figure, summary(with), summary(without), ratio)
		}
	}
	if err := w.Flush(); err != nil {
		f.b.Fatal(err)
	}
}

const smallBacklog = 40_000

// BenchmarkQueueMemory compares the memory of two clusters whose share groups work on backlogs of different sizes.
func BenchmarkQueueMemory(b *testing.B) {
	for range b.N {
		small, large := queueMemory(b, smallBacklog), queueMemory(b, 100*smallBacklog)
		fmt.Printf("\nMiB of all three nodes, with a backlog of %d and of %d records\n", smallBacklog, 100*smallBacklog)
		for i, when := range []string{"without members", "near the start", "near the end"} {
			s, l := small[i], large[i]
			fmt.Printf("  %-16s heap %5.1f and %5.1f, ratio %.2f; resident %5.1f and %5.1f, ratio %.2f\n", when,
				s.heap, l.heap, l.heap/s.heap, s.resident, l.resident, l.resident/s.resident)
		}
	}
}

// memoryUse is in MiB.
type memoryUse struct{ heap, resident float64 }

// queueMemory returns the memory before the members join, and while they work on both ends of the backlog.
func queueMemory(b *testing.B, backlog int64) []memoryUse {
	c := harness.Start(b, harness.Options{Nodes: 3})
	makeTopic(b, c.Bootstrap(), "jobs", ranges)
	writeBacklog(b, c, backlog)
	for _, n := range c.Nodes { // a restart drops the memory that the writes have used
		n.Stop(time.Minute)
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	c.WaitInSync("jobs", time.Minute)
	uses := []memoryUse{readMemory(b, c)}

	group := workers.New(b, c.Bootstrap(), "jobs", "share.record.lock.duration.ms=900000")
	var held, got atomic.Int64
	group.Join(1, func(ctx context.Context, fetches kgo.Fetches) { // this member never finishes its first records
		held.Add(int64(fetches.NumRecords()))
		<-ctx.Done()
	}, kgo.ConnIdleTimeout(15*time.Minute), kgo.ShareMaxRecords(100))
	c.Eventually(time.Minute, "a member that holds records", func() error {
		if held.Load() == 0 {
			return errors.New("it has none")
		}
		return nil
	})
	group.Join(queueMembers, func(_ context.Context, fetches kgo.Fetches) {
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset%100 == 0 && r.DeliveryCount() == 1 {
				r.Ack(kgo.AckRelease)
			}
		})
		// The members are slow around both measurements, so that they do the same work with each backlog.
		count := fetches.NumRecords()
		if sum := got.Add(int64(count)); min(sum, backlog-sum) <= smallBacklog/2 {
			time.Sleep(time.Duration(count) * time.Millisecond)
		}
	})
	for _, accepted := range []int64{smallBacklog / 4, backlog - smallBacklog/4} {
		group.AwaitAccepted(accepted)
		uses = append(uses, readMemory(b, c))
	}
	group.Stop()
	for _, n := range c.Nodes {
		n.Kill()
	}
	return uses
}

// writeBacklog writes records of 100 B evenly to all ranges, in batches of 16 KiB.
func writeBacklog(b *testing.B, c *harness.Cluster, records int64) {
	client := newClient(b, append(compare.PipelinedOptions(c.Bootstrap(), "jobs"), kgo.ProducerBatchMaxBytes(16<<10),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...)
	defer client.Close()
	value, result := harness.Payload(1, 100), kgo.AbortingFirstErrPromise(client)
	for range records {
		client.Produce(b.Context(), &kgo.Record{Value: value}, result.Promise())
	}
	if err := result.Err(); err != nil {
		b.Fatalf("write the backlog: %v", err)
	}
}

// readMemory collects the garbage of each node twice, which also empties its pools of buffers.
func readMemory(b *testing.B, c *harness.Cluster) (sum memoryUse) {
	for _, n := range c.Nodes {
		sum.resident += float64(n.RSS()) / (1 << 20)
		for range 2 {
			resp, err := http.Get("http://" + n.Admin + "/debug/pprof/heap?gc=1")
			if err != nil {
				b.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != http.StatusOK {
				b.Fatalf("collect the garbage of %s: %s", n.Name, resp.Status)
			}
		}
		sum.heap += sumOfMetric(b, "go_memstats_heap_alloc_bytes", n) / (1 << 20)
	}
	return sum
}
