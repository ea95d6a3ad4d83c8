//go:build cluster

package bench

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// natsPending limits a producer's records without an acknowledgement. JetStream drops records if too many are waiting.
const natsPending = 1024

// natsTopic is a topic in JetStream: one stream for each range, which has the name of its subject.
type natsTopic struct {
	b       *testing.B
	urls    string
	streams []string
}

func startNATS(b *testing.B, syncAlways bool) *peer {
	cluster := external.StartNATS(b, syncAlways)
	return &peer{create: func(ranges int32) *stream {
		t := &natsTopic{b: b, urls: strings.Join(cluster.URLs, ",")}
		for i := range ranges {
			t.streams = append(t.streams, fmt.Sprintf("peers-%d-%d", time.Now().UnixNano(), i))
		}
		t.each(func(ctx context.Context, js jetstream.JetStream, name string) error {
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Replicas: 3})
			if err == nil {
				_, err = js.Publish(ctx, name, []byte("first"))
			}
			return err
		})
		return &stream{pids: cluster.PIDs, dirs: cluster.Dirs, connect: t.producer, read: t.read, remove: func() {
			t.each(func(ctx context.Context, js jetstream.JetStream, name string) error {
				return js.DeleteStream(ctx, name)
			})
		}}
	}}
}

func (t *natsTopic) connect() (js jetstream.JetStream) {
	harness.Eventually(t.b, time.Minute, "connect to NATS", func() error {
		conn, err := nats.Connect(t.urls)
		if err == nil {
			js, err = jetstream.New(conn, jetstream.WithPublishAsyncTimeout(time.Minute))
		}
		return err
	})
	return js
}

// each calls fn for every stream until it succeeds.
func (t *natsTopic) each(fn func(ctx context.Context, js jetstream.JetStream, name string) error) {
	js := t.connect()
	defer js.Conn().Close()
	for _, name := range t.streams {
		harness.Eventually(t.b, time.Minute, "stream "+name, func() error { return fn(t.b.Context(), js, name) })
	}
}

func (t *natsTopic) producer(bool) producer {
	type pending struct {
		ack  jetstream.PubAckFuture
		done func()
	}
	js, queue, sent := t.connect(), make(chan pending, natsPending), 0
	var open sync.WaitGroup
	go func() {
		for p := range queue {
			select {
			case <-p.ack.Ok():
			case err := <-p.ack.Err():
				t.b.Error(err)
			}
			p.done()
			open.Done()
		}
	}()
	return producer{
		send: func(value []byte, done func()) {
			sent++
			ack, err := js.PublishAsync(t.streams[sent%len(t.streams)], value)
			if err != nil {
				t.b.Error(err)
				return
			}
			open.Add(1)
			queue <- pending{ack, done}
		},
		flush: open.Wait,
		close: func() { close(queue); js.Conn().Close() },
	}
}

func (t *natsTopic) read(ctx context.Context, got func(int)) {
	js := t.connect()
	defer js.Conn().Close()
	for _, name := range t.streams {
		consumer, err := js.OrderedConsumer(ctx, name, jetstream.OrderedConsumerConfig{})
		var reading jetstream.ConsumeContext
		if err == nil {
			reading, err = consumer.Consume(func(m jetstream.Msg) { got(len(m.Data())) }, jetstream.PullMaxBytes(8<<20))
		}
		if err != nil {
			if ctx.Err() == nil {
				t.b.Error(err)
			}
			return
		}
		defer reading.Stop()
	}
	<-ctx.Done()
}
