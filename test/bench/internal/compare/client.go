package compare

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// PipelinedOptions configure an idempotent franz-go producer that sends large batches without compression.
func PipelinedOptions(seeds []string, topic string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.MaxBufferedRecords(1 << 18), kgo.MaxBufferedBytes(64 << 20), kgo.ProducerBatchMaxBytes(1_000_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.UniformBytesPartitioner(256<<10, false, false, nil)),
	}
}

// newClient returns a client that repeats a Metadata request soon. By default, one temporary error of a server would
// stop it for 5 s, which is longer than a turn.
func newClient(t testing.TB, seeds []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// CreateTopic creates a topic and writes an empty record to each range, so that all leaders are ready.
func CreateTopic(t testing.TB, seeds []string, topic string, ranges int32, settings map[string]*string,
	login ...kgo.Opt,
) {
	t.Helper()
	client := newClient(t, seeds, append(slices.Concat(harness.ClientOptions(seeds), login),
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	harness.Eventually(t, 20*time.Second, "topic "+topic, func() error {
		_, err := kadm.NewClient(client).CreateTopic(ctx, ranges, nodes, settings, topic)
		return err
	})
	var records []*kgo.Record
	for i := range ranges {
		records = append(records, &kgo.Record{Partition: i})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// createKafkaTopic is System.Create for servers with Kafka's admin API. It adds to settings.
func createKafkaTopic(t testing.TB, seeds []string, spec TopicSpec, settings map[string]*string,
	login ...kgo.Opt,
) Topic {
	if spec.SegmentBytes > 0 {
		settings["segment.bytes"] = new(strconv.Itoa(spec.SegmentBytes))
	}
	name := fmt.Sprint(benchPrefix, time.Now().UnixNano())
	CreateTopic(t, seeds, name, spec.Ranges, settings, login...)
	return kafkaTopic(t, seeds, name, func() {
		client := newClient(t, seeds, login...)
		defer client.Close()
		if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), name); err != nil {
			t.Errorf("delete topic %s: %v", name, err)
		}
	})
}

// kafkaTopic gives franz-go's producers and consumers to a topic that exists.
func kafkaTopic(t testing.TB, seeds []string, name string, remove func()) Topic {
	return Topic{
		name: name, Remove: remove,
		Connect: func(pace Pace) Producer { return newKafkaProducer(t, seeds, name, pace) },
		consume: func(ctx context.Context, got func([]byte)) {
			client := newClient(t, seeds, kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			defer client.Close()
			for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
				if err := fetches.Err(); err != nil {
					t.Errorf("consume %s: %v", name, err)
					return
				}
				fetches.EachRecord(func(r *kgo.Record) {
					if len(r.Value) > 0 { // not from CreateTopic
						got(r.Value)
					}
				})
			}
		},
	}
}

type kafkaProducer struct {
	client *kgo.Client
	pace   Pace
	// check reports the first error.
	check func(*kgo.Record, error)
}

func newKafkaProducer(t testing.TB, seeds []string, topic string, pace Pace) *kafkaProducer {
	options := PipelinedOptions(seeds, topic)
	switch pace {
	case Keyed:
		options = append(options, kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchMaxBytes(16*kib),
			kgo.MaxBufferedRecords(keyedBuffer), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	case Immediate:
		options = append(options, kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	}
	return &kafkaProducer{client: newClient(t, seeds, options...), pace: pace, check: reportFirst(t, topic)}
}

// reportFirst returns a promise that fails the benchmark with the first error.
func reportFirst(t testing.TB, topic string) func(*kgo.Record, error) {
	var first sync.Once
	return func(_ *kgo.Record, err error) {
		if err != nil {
			first.Do(func() { t.Errorf("produce to %s: %v", topic, err) })
		}
	}
}

func (p *kafkaProducer) Send(value []byte, done func()) {
	promise := p.check
	if done != nil {
		promise = func(r *kgo.Record, err error) { p.check(r, err); done() }
	}
	record := &kgo.Record{Value: value}
	if p.pace == Keyed {
		record.Key = randomKey()
	}
	p.client.Produce(context.Background(), record, promise)
}

func (p *kafkaProducer) Flush() { p.check(nil, p.client.Flush(context.Background())) }

func (p *kafkaProducer) Close() { p.client.Close() }
