//go:build cluster

package clients

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

const queueRanges, queueMembers = 2, 3

func shareClients() []*client {
	return []*client{
		{name: "franz-go", prepare: golang(newest, "franz")},
		{name: "confluent-kafka", prepare: python(newest, "confluent.py")},
		{name: "Java client", prepare: func(c *client) error {
			jars, err := newest.jars()
			if err != nil {
				return err
			}
			classes, err := external.Classes(jars, programs("java", "Queue.java"))
			c.argv = append(slices.Clone(jvm), "-cp", classes+":"+filepath.Join(jars, "*"), "Queue")
			return err
		}},
	}
}

// Runs the share consumer of each client with its defaults and those of the group, with more members than ranges.
func TestQueue_EveryShareConsumer(t *testing.T) {
	cluster := vtop{harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--log-level", "info"}})}
	eachShareClient(t, cluster, workThroughFaults)
}

func eachShareClient(t *testing.T, cluster target, run func(*cell) error) {
	for i, c := range shareClients() {
		t.Run(c.name, func(t *testing.T) {
			if err := c.prepared(); err != nil && os.Getenv("VTOP_CLIENTS_STRICT") != "" {
				t.Fatal(err)
			} else if err != nil {
				t.Skipf("did not run: %v", err)
			}
			x := &cell{t: t, target: cluster, client: c, topic: fmt.Sprint("jobs-", i)}
			if err := x.try(feature{run: run}); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// workers are the members of one share group, each in its own process.
type workers struct {
	*cell
	// all includes those that were killed.
	all, running []*operation
	// first is the id of the first record that the group must get, and written that of the next one to write.
	first, written int
}

func workThroughFaults(x *cell) error {
	g := &workers{cell: x}
	killMember := func() error {
		g.running[0].p.kill()
		g.running = g.running[1:]
		return g.join()
	}
	kill := func(victim func(string) (func() error, error)) func() error {
		return func() error {
			restore, err := victim(x.topic)
			if err != nil {
				return err
			}
			return errors.Join(g.drain(), restore())
		}
	}
	move := func() error { return x.target.move(x.topic) }
	if err := errors.Join(x.makeTopic(queueRanges), g.begin()); err != nil {
		return err
	}
	for i, fault := range []func() error{killMember, kill(x.target.killHolder), move, killMember,
		kill(x.target.killCoordinator), kill(x.target.killHolder)} {
		if err := errors.Join(g.whileWriting(fault), g.drain()); err != nil {
			return fmt.Errorf("fault %d: %w", i, err)
		}
	}
	for _, m := range g.running {
		if err := errors.Join(m.finish(stepTimeout), m.p.quit()); err != nil {
			return err
		}
	}
	return g.judge()
}

func (g *workers) join() error {
	p, err := g.program()
	if err != nil {
		return err
	}
	op, err := p.send(command{Op: "share", Topic: g.topic, Group: g.topic})
	g.all, g.running = append(g.all, op), append(g.running, op)
	return err
}

func (g *workers) feed(n int) error {
	g.written += n
	return g.write(queueRanges, g.written-n, n, kgo.NoCompression())
}

// begin writes records until every member has had one, and the group has begun in every range.
func (g *workers) begin() error {
	for range queueMembers {
		if err := g.join(); err != nil {
			return err
		}
	}
	return eventually(stepTimeout, "every member has a record", func() error {
		ranges := map[int32]bool{}
		err := g.feed(20)
		for i, m := range g.running {
			for _, r := range m.got() {
				ranges[r.r] = true
			}
			if len(m.got()) == 0 {
				err = errors.Join(err, m.failed(), fmt.Errorf("member %d has none (warnings: %s)", i, m.warnings()))
			}
		}
		if g.first = g.written; len(ranges) < queueRanges {
			return errors.Join(err, fmt.Errorf("records came only from %v", ranges))
		}
		return err
	})
}

// whileWriting runs a fault while a producer keeps the members busy.
func (g *workers) whileWriting(fault func() error) error {
	producer, err := g.open(kgo.DefaultProduceTopic(g.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer producer.Close()
	done, next, promise := make(chan error, 1), g.written, kgo.AbortingFirstErrPromise(producer)
	time.AfterFunc(time.Second, func() { done <- fault() })
	for tick := time.Tick(5 * time.Millisecond); len(done) == 0; <-tick {
		for range 5 {
			producer.Produce(g.t.Context(), &kgo.Record{Partition: int32(next % queueRanges), Value: []byte(value(next))},
				promise.Promise())
			next++
		}
	}
	err = errors.Join(<-done, promise.Err())
	g.written = next
	return err
}

// drain waits until the applications have had every record.
func (g *workers) drain() error {
	ends, err := g.ends()
	if err != nil {
		return err
	}
	return eventually(2*stepTimeout, "every record reaches an application", func() error {
		seen := map[[2]int64]bool{}
		for _, m := range g.all {
			for _, r := range m.got() {
				if id, err := valueID(r.value); err != nil {
					return stopPolling{err}
				} else if id >= g.first {
					seen[[2]int64{int64(r.r), r.offset}] = true
				}
			}
		}
		for _, m := range g.running {
			if err := m.failed(); err != nil {
				return stopPolling{fmt.Errorf("%w (warnings: %s)", err, m.warnings())}
			}
		}
		for index, end := range ends {
			for offset := int64(g.first / queueRanges); offset < end; offset++ {
				if !seen[[2]int64{int64(index), offset}] {
					return fmt.Errorf("offset %d of range %d is missing; the end is %d", offset, index, end)
				}
			}
		}
		return nil
	})
}

// judge checks that no record was delivered after the answer to its acceptance. The reports of two processes can
// overtake each other, so it allows for the time that they take.
func (g *workers) judge() error {
	const reportTime = 250 * time.Millisecond
	acceptedAt, deliveries := map[string]time.Time{}, 0
	for _, m := range g.all {
		for _, r := range m.acceptedRecords() {
			if _, twice := acceptedAt[r.value]; twice {
				return fmt.Errorf("the acceptance of offset %d of range %d has succeeded twice", r.offset, r.r)
			}
			acceptedAt[r.value] = r.at
		}
	}
	for _, m := range g.all {
		for _, r := range m.got() {
			if at, ok := acceptedAt[r.value]; ok && r.at.Sub(at) > reportTime {
				return fmt.Errorf("offset %d of range %d came %s after its acceptance", r.offset, r.r, r.at.Sub(at))
			}
			deliveries++
		}
	}
	g.t.Logf("%d records, %d deliveries, %d answered acceptances", g.written, deliveries, len(acceptedAt))
	if len(acceptedAt) < (g.written-g.first)/2 {
		return fmt.Errorf("only %d of %d acceptances were answered", len(acceptedAt), g.written-g.first)
	}
	return nil
}
