package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/vtoptest"
)

// start gives a test its own cluster of three nodes.
func start(t *testing.T) (*vtoptest.Cluster, addresses) {
	t.Parallel()
	cluster := vtoptest.Start(t, vtoptest.Config{})
	cluster.CreateTopic(t, ordersTopic, 3)
	return cluster, addresses{cluster.Brokers(), cluster.AdminAddrs()}
}

// writeThroughAKill writes orders. It kills a leader half way, once the application has made progress.
func writeThroughAKill(t *testing.T, cluster *vtoptest.Cluster, at addresses, progress func() int) (orders []order) {
	in, out := io.Pipe()
	defer out.Close()
	result := make(chan error, 1)
	go func() {
		_, err := writeOrders(t.Context(), at, in)
		in.Close()
		result <- err
	}()
	for i := range orderCount {
		switch i {
		case orderCount / 4:
			eventually(t, "the application makes progress", func() bool { return progress() > 0 })
		case orderCount / 2:
			// The leader hangs before it dies, so the orders that are sent meanwhile die with it, and need a retry.
			leader := cluster.Leader(t, ordersTopic, 0)
			leader.Pause()
			time.AfterFunc(500*time.Millisecond, leader.Kill)
		}
		o := order{fmt.Sprint("customer-", i%20), fmt.Sprint("item-", i)}
		orders = append(orders, o)
		fmt.Fprintln(out, o.customer, o.item) // fails only if the writer has failed
	}
	out.Close()
	if err := <-result; err != nil {
		t.Fatal(err)
	}
	return orders
}

func write(t *testing.T, at addresses, lines string) {
	if _, err := writeOrders(t.Context(), at, strings.NewReader(lines)); err != nil {
		t.Fatal(err)
	}
}

// background runs a part of the application until stop is called, or the test ends.
func background(t *testing.T, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil {
			t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// eventually waits for a condition. Its limit only ends a test that hangs.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !holds(); time.Sleep(50 * time.Millisecond) {
		if t.Failed() || time.Now().After(end) {
			t.Fatal("gave up waiting until ", what)
		}
	}
}

// stored returns all committed records of a topic.
func stored(t *testing.T, at addresses, topic string) (orders []order) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	client, err := kgo.NewClient(clientOptions(at, kgo.ConsumeTopics(topic), kgo.KeepControlRecords())...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var ends kadm.ListedOffsets
	eventually(t, "all partitions have leaders", func() bool {
		ends, err = kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
		return err == nil && ends.Error() == nil
	})
	left := ends[topic]
	maps.DeleteFunc(left, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				orders = append(orders, orderOf(r))
			}
			if r.Offset+1 >= left[r.Partition].Offset {
				delete(left, r.Partition)
			}
		}
	}
	return orders
}

// expect compares the orders of each customer, in sequence.
func expect(t *testing.T, what string, got, want []order) {
	t.Helper()
	byCustomer := func(orders []order) []order {
		return slices.SortedStableFunc(slices.Values(orders), func(a, b order) int {
			return strings.Compare(a.customer, b.customer)
		})
	}
	if !slices.Equal(byCustomer(got), byCustomer(want)) {
		t.Errorf("%s %d orders, want %d; or they differ, or are out of sequence", what, len(got), len(want))
	}
}

// distinct drops the repeats.
func distinct(orders []order) (first []order) {
	seen := map[order]bool{}
	for _, o := range orders {
		if !seen[o] {
			seen[o], first = true, append(first, o)
		}
	}
	return first
}

// collector is a handler that keeps its orders.
type collector struct {
	mu     sync.Mutex
	orders []order
}

func (c *collector) add(o order) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orders = append(c.orders, o)
	return nil
}

func (c *collector) all() []order {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.orders)
}

func (c *collector) count() int { return len(c.all()) }
