//go:build cluster

package nats

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop/test/bench/internal/compare"
	"github.com/vtop-log/vtop/test/harness"
)

// The limits of a producer's records without an answer. JetStream refuses records if far more are waiting.
const (
	maxPending      = 4000
	maxPendingBytes = 16 << 20
)

// topic has one stream for each range. A stream has the name of its subject.
type topic struct {
	t testing.TB
	// urls has the address of each server, by its name.
	urls    map[string]string
	streams []string
}

func createTopic(t testing.TB, urls map[string]string, ranges int32) compare.Topic {
	c := &topic{t: t, urls: urls}
	for i := range ranges {
		c.streams = append(c.streams, fmt.Sprintf("bench-%d-%d", time.Now().UnixNano(), i))
	}
	c.each(func(js jetstream.JetStream, name string) error {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Replicas: 3})
		return err
	})
	return compare.Topic{Connect: c.newProducer, Remove: func() {
		c.each(func(js jetstream.JetStream, name string) error { return js.DeleteStream(t.Context(), name) })
	}}
}

func connect(t testing.TB, url string) (js jetstream.JetStream) {
	harness.Eventually(t, time.Minute, "connect to NATS", func() error {
		conn, err := nats.Connect(url)
		if err == nil {
			js, err = jetstream.New(conn, jetstream.WithPublishAsyncTimeout(time.Minute),
				jetstream.WithPublishAsyncMaxPending(2*maxPending))
		}
		return err
	})
	return js
}

// each calls fn for every stream until it succeeds.
func (c *topic) each(fn func(js jetstream.JetStream, name string) error) {
	js := connect(c.t, c.urls["n1"])
	defer js.Conn().Close()
	for _, name := range c.streams {
		harness.Eventually(c.t, time.Minute, "stream "+name, func() error { return fn(js, name) })
	}
}

// producer sends each record to the next stream. Like a Kafka client, it has a connection to each leader, which saves
// a hop between the servers.
type producer struct {
	*topic
	leaders []jetstream.JetStream
	sent    int
	room    *semaphore.Weighted
	queue   chan pending
	// unanswered counts the records, and running the goroutine that waits for them.
	unanswered, running sync.WaitGroup
}

type pending struct {
	answer jetstream.PubAckFuture
	bytes  int64
	done   func()
}

// newProducer ignores the pace, because the client sends whatever is waiting as soon as it can.
func (c *topic) newProducer(compare.Pace) compare.Producer {
	p := &producer{topic: c, room: semaphore.NewWeighted(maxPendingBytes), queue: make(chan pending, maxPending)}
	c.each(func(js jetstream.JetStream, name string) error {
		stream, err := js.Stream(c.t.Context(), name)
		if err != nil {
			return err
		}
		leader := stream.CachedInfo().Cluster.Leader
		if c.urls[leader] == "" {
			return fmt.Errorf("its leader is %q", leader)
		}
		p.leaders = append(p.leaders, connect(c.t, c.urls[leader]))
		return nil
	})
	p.running.Go(p.awaitAnswers)
	return p
}

func (p *producer) Send(value []byte, done func()) {
	_ = p.room.Acquire(context.Background(), int64(len(value))) // fails only with its context
	i := p.sent % len(p.streams)
	answer, err := p.leaders[i].PublishAsync(p.streams[i], value)
	if err != nil {
		p.t.Fatalf("publish to NATS: %v", err)
	}
	p.sent++
	p.unanswered.Add(1)
	p.queue <- pending{answer, int64(len(value)), done}
}

func (p *producer) awaitAnswers() {
	for record := range p.queue {
		select {
		case <-record.answer.Ok():
		case err := <-record.answer.Err():
			if !p.t.Failed() {
				p.t.Errorf("NATS refused a record: %v", err)
			}
		}
		if record.done != nil {
			record.done()
		}
		p.room.Release(record.bytes)
		p.unanswered.Done()
	}
}

func (p *producer) Flush() { p.unanswered.Wait() }

func (p *producer) Close() {
	close(p.queue)
	p.running.Wait()
	for _, js := range p.leaders {
		js.Conn().Close()
	}
}
