package vtoptest_test

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/vtoptest"
)

// limit only ends a test that hangs.
const limit = 3 * time.Minute

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func limited(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func connect(t testing.TB, c *vtoptest.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Brokers()...))...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// quick are the settings that docs/kafka.md recommends.
var quick = []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.ProduceRequestTimeout(3 * time.Second),
	kgo.FetchMaxWait(3 * time.Second), kgo.RequestTimeoutOverhead(2 * time.Second), kgo.DialTimeout(2 * time.Second)}

// writer writes the numbers from 0 on to a topic with one range.
type writer struct {
	cluster *vtoptest.Cluster
	topic   string
	acked   atomic.Int64
	// stop returns how many it has sent.
	stop func() int
}

func startWriter(t testing.TB, c *vtoptest.Cluster, topic string, options ...kgo.Opt) *writer {
	w, client, ctx, stop := &writer{cluster: c, topic: topic}, connect(t, c, options...), limited(t), make(chan struct{})
	sent := make(chan int)
	go func() {
		for n := 0; ; n++ {
			select {
			case <-stop:
				if err := client.Flush(ctx); err != nil {
					t.Error(err)
				}
				sent <- n
				return
			case <-time.After(5 * time.Millisecond):
			}
			client.Produce(ctx, &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(n))}, func(_ *kgo.Record, err error) {
				if w.acked.Add(1); err != nil {
					t.Errorf("record %d: %v", n, err)
				}
			})
		}
	}()
	w.stop = sync.OnceValue(func() int { close(stop); return <-sent })
	t.Cleanup(func() { w.stop() })
	return w
}

// awaitMore returns when more records are acknowledged than a batch can have had in flight.
func (w *writer) awaitMore(t testing.TB) {
	t.Helper()
	ctx := limited(t)
	for want := w.acked.Load() + 20; w.acked.Load() < want; time.Sleep(5 * time.Millisecond) {
		must(t, ctx.Err())
	}
}

// check stops the writer, and fails unless the topic has each number once, in order.
func (w *writer) check(t testing.TB) {
	t.Helper()
	sent, ctx := w.stop(), limited(t)
	reader := connect(t, w.cluster, append([]kgo.Opt{kgo.ConsumeTopics(w.topic)}, quick...)...)
	for next := 0; next < sent; {
		fetches := reader.PollFetches(ctx)
		must(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if string(r.Value) != strconv.Itoa(next) {
				t.Fatalf("offset %d has %s, want %d", r.Offset, r.Value, next)
			}
			next++
		}
	}
}

// leaseOf asks the admin port of a node about range 0.
func leaseOf(t testing.TB, c *vtoptest.Cluster, at *vtoptest.Node, topic string) *adminapi.LeaseDetail {
	t.Helper()
	client := adminapi.NewClient(c.AdminAddrs()[place(c, at)], nil)
	defer client.Close()
	lease, err := adminapi.GetLease.Call(limited(t), client, adminapi.RangeRequest{Topic: topic})
	must(t, err)
	return lease
}

func place(c *vtoptest.Cluster, n *vtoptest.Node) int {
	for i, other := range c.Nodes() {
		if other == n {
			return i
		}
	}
	return -1
}

// fatalOf returns the message with which f ends its test.
func fatalOf(t *testing.T, f func(testing.TB)) string {
	caught := &catcher{TB: t}
	var call sync.WaitGroup
	call.Go(func() { f(caught) })
	call.Wait()
	return caught.message
}

type catcher struct {
	testing.TB
	message string
}

func (c *catcher) Fatalf(format string, args ...any) {
	c.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}
