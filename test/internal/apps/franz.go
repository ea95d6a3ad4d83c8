package apps

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/wait"
)

// franz is the application on franz-go.
type franz struct{ events io.Writer }

func runFranz(ctx context.Context, seeds []string, topic string, events, log io.Writer) error {
	f := franz{events}
	connect := func(name string, options ...kgo.Opt) (*kgo.Client, error) {
		if log != nil {
			prefix := func() string { return time.Now().Format(logTime) + " " + name + " " }
			options = append(options, kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelDebug, prefix)))
		}
		return kgo.NewClient(append(options, kgo.SeedBrokers(seeds...))...)
	}
	producer, err := connect("producer", kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer producer.Close()
	consumer, err := connect("consumer", kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { f.print("rebalance", now(), nil) }))
	if err != nil {
		return err
	}
	defer consumer.Close()
	var parts sync.WaitGroup
	parts.Go(func() { f.produce(ctx, producer) })
	parts.Go(func() { f.consume(ctx, consumer) })
	parts.Wait()
	return nil
}

func now() int64 { return time.Now().UnixMicro() }

func (f franz) print(kind string, start int64, err error) {
	_, _ = fmt.Fprintln(f.events, kind, start, now(), err)
}

func (f franz) produce(ctx context.Context, client *kgo.Client) {
	var last int64
	for due := time.Now(); wait.Sleep(ctx, time.Until(due)) == nil; due = due.Add(time.Millisecond) {
		last = max(now(), last+1)
		start, text := last, strconv.FormatInt(last, 10)
		f.print("sent", start, nil)
		client.Produce(ctx, kgo.KeyStringRecord(text, text), func(_ *kgo.Record, err error) {
			if err != nil {
				f.print("failed", start, err)
			} else {
				f.print("ack", start, nil)
			}
		})
	}
}

func (f franz) consume(ctx context.Context, client *kgo.Client) {
	committed := now()
	for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
		fetches.EachError(func(_ string, _ int32, err error) { f.print("error", now(), err) })
		fetches.EachRecord(func(r *kgo.Record) {
			if start, err := strconv.ParseInt(string(r.Value), 10, 64); err == nil {
				f.print("got", start, nil)
			}
		})
		if now()-committed < time.Second.Microseconds() {
			continue
		}
		committed = now()
		if err := client.CommitUncommittedOffsets(ctx); err != nil {
			f.print("error", committed, err)
		} else {
			f.print("commit", committed, nil)
		}
	}
}
