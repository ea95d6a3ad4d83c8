//go:build cluster

package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	transactionTurn  = 2 * time.Second
	transactionTurns = 7
)

// turn runs a workload for the given time, and returns how long each of its operations took.
type turn func(time.Duration) []time.Duration

// contender is one server's side of a comparison.
type contender struct {
	name string
	run  turn
}

// BenchmarkTransactions compares vtop with three nodes of Apache Kafka, which does not sync. Each transaction has 10
// records over 3 ranges, and their offsets.
func BenchmarkTransactions(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 3})
	ours, theirs := c.Bootstrap(), external.StartApacheForSpeed(b, 3).Seeds()
	for _, seeds := range [][]string{ours, theirs} {
		makeTopic(b, seeds, "output", ranges)
		makeTopic(b, seeds, "watched", ranges)
	}
	both := func(start func(seeds []string) turn) []contender {
		return []contender{{"vtop", start(ours)}, {"Kafka", start(theirs)}}
	}
	for _, g := range []generation{secondGeneration, firstGeneration} {
		for _, producers := range []int{100, 1} {
			sides := both(func(seeds []string) turn { return transacting(b, seeds, g, producers) })
			title := fmt.Sprintf("%d producers of %s", producers, g.name)
			warm(sides, producers > 1 && g == secondGeneration)
			stop := profile(b, c, fmt.Sprintf("transactions-%d-%t", producers, g == secondGeneration))
			compare(b, title, sides)
			stop()
		}
	}
	sides := both(func(seeds []string) turn { return watching(b, seeds) })
	warm(sides, false)
	compare(b, "from the commit's answer to a read_committed reader", sides)
}

// warm runs each side until three turns in a row are no faster than its best. With long, a turn is long enough for a
// JVM that is still compiling to show progress.
func warm(sides []contender, long bool) {
	for _, side := range sides {
		length := transactionTurn / 2
		if long && side.name == "Kafka" {
			length = 15 * time.Second
		}
		began := time.Now()
		for best, stale := 0, 0; stale < 3; stale++ {
			if n := len(side.run(length)); n > best+best/30 {
				best, stale = n, -1
			}
		}
		fmt.Printf("\n%s was warm after %.0f s", side.name, time.Since(began).Seconds())
	}
}

// compare lets two sides take turns in random order, and prints their rates and times.
func compare(b *testing.B, title string, sides []contender) {
	rates, times, steal := make([][]float64, len(sides)), make([][]time.Duration, len(sides)), watchSteal(b)
	for range transactionTurns {
		for _, i := range rand.Perm(len(sides)) {
			unix.Sync() // or vtop's syncs would wait for Kafka's dirty pages
			began := time.Now()
			took := sides[i].run(transactionTurn)
			rates[i] = append(rates[i], float64(len(took))/time.Since(began).Seconds())
			times[i] = append(times[i], took...)
		}
	}
	fmt.Printf("\n%s (%s):\n", title, steal())
	for i, side := range sides {
		slices.Sort(rates[i])
		p50, p99 := quantiles(times[i])
		fmt.Printf("  %-6s %6.0f a second (%.0f to %.0f), p50 %.2f ms, p99 %.2f ms\n", side.name,
			rates[i][transactionTurns/2], rates[i][0], rates[i][transactionTurns-1], p50.Seconds()*1e3, p99.Seconds()*1e3)
	}
	fmt.Printf("  ratio of the rates %.2f\n", rates[0][transactionTurns/2]/rates[1][transactionTurns/2])
}

// transacting returns a turn in which several producers commit one transaction after another.
func transacting(b *testing.B, seeds []string, g generation, producers int) turn {
	var all []*transactor
	for i := range producers {
		all = append(all, newTransactor(b, seeds, g, fmt.Sprintf("%s-%d-of-%d", g.name, i, producers), "output"))
	}
	value := harness.Payload(1, 100)
	return func(length time.Duration) []time.Duration {
		times := make([][]time.Duration, producers)
		var running sync.WaitGroup
		for i, t := range all {
			running.Go(func() { times[i] = timeEach(length, func() { t.commit(value) }) })
		}
		if running.Wait(); b.Failed() {
			b.FailNow()
		}
		return slices.Concat(times...)
	}
}

// watching returns a turn that measures the time from a commit's answer until a reader has all its records.
func watching(b *testing.B, seeds []string) turn {
	writer := newTransactor(b, seeds, secondGeneration, "watched", "watched")
	reader := newClient(b, kgo.SeedBrokers(seeds...), kgo.ConsumeTopics("watched"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var number uint64
	return func(length time.Duration) (times []time.Duration) {
		ctx, cancel := context.WithTimeout(b.Context(), length+time.Minute)
		defer cancel()
		for end := time.Now().Add(length); time.Now().Before(end); {
			number++
			writer.commit(binary.BigEndian.AppendUint64(nil, number))
			answered := time.Now()
			for seen := 0; seen < transactionRecords; {
				fetches := reader.PollFetches(ctx)
				if err := fetches.Err(); err != nil {
					b.Fatal(err)
				}
				fetches.EachRecord(func(r *kgo.Record) {
					if len(r.Value) == 8 && binary.BigEndian.Uint64(r.Value) == number {
						seen++
					}
				})
			}
			times = append(times, time.Since(answered))
		}
		return times
	}
}

// BenchmarkTransactionsPipelined alternates a pipelined producer that commits every 100 ms with one that has no
// transactions. A client cannot commit until all its records are acknowledged, so a third one only waits for that.
func BenchmarkTransactionsPipelined(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 3})
	names, rates := []string{"no transactions", "a flush every 100 ms", "a commit every 100 ms"}, [3][]float64{}
	for round := range 1 + 2*transactionTurns {
		for _, i := range rand.Perm(len(names)) {
			topic := fmt.Sprintf("pipelined-%d-%d", round, i)
			makeTopic(b, c.Bootstrap(), topic, ranges)
			unix.Sync()
			if mb := producePaced(b, c.Bootstrap(), topic, i > 0, i > 1); round > 0 { // the first round warms up
				rates[i] = append(rates[i], mb)
			}
			if _, stderr, code := c.Nodes[0].Ctl("topic", "delete", topic, "--yes"); code != 0 {
				b.Fatal(stderr)
			}
			time.Sleep(time.Second) // the nodes delete the files
		}
	}
	for i, name := range names {
		slices.Sort(rates[i])
		mid := len(rates[i]) / 2
		fmt.Printf("\npipelined, 1 KiB, %-22s median %.0f MB/s (%.0f to %.0f), ratio %.2f", name, rates[i][mid],
			rates[i][0], slices.Max(rates[i]), rates[i][mid]/rates[0][mid])
	}
	fmt.Println()
}

// producePaced writes records of 1 KiB for one turn, and returns the MB/s that were acknowledged or committed.
func producePaced(b *testing.B, seeds []string, topic string, flush, commit bool) float64 {
	options := pipelinedOptions(seeds, topic)
	if commit {
		options = append(options, kgo.TransactionalID(topic))
	}
	client := newClient(b, options...)
	defer client.Close()
	check := func(err error) {
		if err != nil {
			b.Error(err)
		}
	}
	value, sent, began := harness.Payload(1, 1<<10), 0, time.Now()
	done := func(_ *kgo.Record, err error) { check(err) }
	for time.Since(began) < transactionTurn {
		if commit {
			check(client.BeginTransaction())
		}
		for start := time.Now(); sent%64 != 0 || time.Since(start) < 100*time.Millisecond; sent++ {
			client.Produce(context.Background(), &kgo.Record{Value: value}, done)
		}
		if flush {
			check(client.Flush(b.Context()))
		}
		if commit {
			check(client.EndTransaction(b.Context(), kgo.TryCommit))
		}
	}
	check(client.Flush(b.Context()))
	return float64(sent*len(value)) / 1e6 / time.Since(began).Seconds()
}

// BenchmarkTransactionalIDs prints the memory of the nodes with 100,000 idle ids, named as Flink names them.
func BenchmarkTransactionalIDs(b *testing.B) {
	const ids, clients = 100_000, 50
	c := harness.Start(b, harness.Options{Nodes: 3})
	makeTopic(b, c.Bootstrap(), "output", ranges)
	printMemory := func(when string) {
		fmt.Printf("\nresident memory %s:", when)
		for _, n := range c.Nodes {
			fmt.Printf(" %s %d MiB", n.Name, n.RSS()>>20)
		}
	}
	printMemory("without ids")
	var all errgroup.Group
	began := time.Now()
	for first := range clients {
		client := newClient(b, harness.ClientOptions(c.Bootstrap())...)
		all.Go(func() error {
			defer client.Close()
			for i := first; i < ids; i += clients {
				req := kmsg.NewPtrInitProducerIDRequest()
				req.TransactionalID = kmsg.StringPtr(fmt.Sprintf("orders-enrichment-sink-%d-%d", first, i))
				req.TransactionTimeoutMillis = 60_000
				resp, err := req.RequestWith(b.Context(), client)
				if err == nil {
					err = kerr.ErrorForCode(resp.ErrorCode)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		b.Fatal(err)
	}
	printMemory(fmt.Sprintf("with %d ids, created in %.0f s", ids, time.Since(began).Seconds()))
	fmt.Println()
}
