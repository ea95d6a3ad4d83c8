//go:build cluster

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/bench/internal/compare"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	transactionTurn  = 2 * time.Second
	transactionTurns = 7
)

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
	options := compare.PipelinedOptions(seeds, topic)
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
