// Package app imitates an application: a franz-go producer and a consumer, both with the library's default settings.
// It records how long each record waited, and the errors that the library returned.
package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
)

// Config configures an App.
type Config struct {
	// Connection has the seeds, TLS and the login. It must have no other option: the timeouts are what is measured, and
	// the nodes recognize the library by its software name.
	Connection []kgo.Opt
	Topic      string
	// From has the end offset of every range.
	From map[int32]int64
	// PerSecond is the number of records per second, for all ranges together. It must be positive.
	PerSecond int
}

// App writes to all ranges of a topic in turn, and reads its records. Its methods are safe for concurrent use.
type App struct {
	Log

	producer, consumer *kgo.Client
	stopWriting        context.CancelFunc
	writer, reader     sync.WaitGroup
}

// Start runs an App until Close is called.
func Start(cfg Config) (*App, error) {
	producer, err := kgo.NewClient(cfg.Connection...)
	if err != nil {
		return nil, fmt.Errorf("create the producer: %w", err)
	}
	from := map[int32]kgo.Offset{}
	for r, offset := range cfg.From {
		from[r] = kgo.NewOffset().At(offset)
	}
	// The consumer has no group, because a group would need another ACL.
	consumer, err := kgo.NewClient(append(slices.Clip(cfg.Connection),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{cfg.Topic: from}))...)
	if err != nil {
		producer.Close()
		return nil, fmt.Errorf("create the consumer: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	a := &App{producer: producer, consumer: consumer, stopWriting: cancel}
	a.topic, a.run = cfg.Topic, "default-client "+time.Now().UTC().Format(time.RFC3339Nano)
	keys := keysOf(len(cfg.From))
	for r, key := range keys { // so that both clients connect to every leader immediately
		a.produce(int32(r), key)
	}
	a.writer.Go(func() { a.write(ctx, keys, time.Second/time.Duration(cfg.PerSecond)) })
	a.reader.Go(a.read)
	return a, nil
}

// keysOf returns a key for each range. Without keys, the default partitioner would stay on one range for 64 KiB.
func keysOf(ranges int) [][]byte {
	partitioner := kgo.StickyKeyPartitioner(nil).ForTopic("") // it hashes keys as the default partitioner does
	keys := make([][]byte, ranges)
	for n, found := 0, 0; found < ranges; n++ {
		key := []byte("vtop-drill-" + strconv.Itoa(n))
		if r := partitioner.Partition(&kgo.Record{Key: key}, ranges); keys[r] == nil {
			keys[r] = key
			found++
		}
	}
	return keys
}

func (a *App) write(ctx context.Context, keys [][]byte, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for r := 0; ; r = (r + 1) % len(keys) {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			a.produce(int32(r), keys[r])
		}
	}
}

func (a *App) produce(r int32, key []byte) {
	id := a.sent(r)
	rec := &kgo.Record{Topic: a.topic, Key: key, Value: audit.Payload(id, audit.MinPayload),
		Headers: []kgo.RecordHeader{{Key: audit.RunHeader, Value: []byte(a.run)}}}
	a.producer.TryProduce(context.Background(), rec, func(rec *kgo.Record, err error) {
		if !errors.Is(err, kgo.ErrClientClosed) { // such a record was still waiting at the end
			a.answered(id, rec, err)
		}
	})
}

func (a *App) read() {
	for {
		fetches := a.consumer.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) { a.fetchFailed(err) })
		fetches.EachRecord(a.delivered)
	}
}

// StopWriting sends no more records. The clients keep working on those that were sent.
func (a *App) StopWriting() {
	a.stopWriting()
	a.writer.Wait()
}

// Close stops both clients, without waiting for records.
func (a *App) Close() {
	a.StopWriting()
	a.producer.Close()
	a.consumer.Close()
	a.reader.Wait()
}
