package compare

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	idleConsumers = 10
	// idleInterval is the time between two records, at 50 a second.
	idleInterval = time.Second / 50
	// maxRangesWithoutSessions is the largest topic that consumers also read without fetch sessions.
	maxRangesWithoutSessions = 1000
)

// idleTopic is a topic whose ranges rarely get a record. It is the only topic of its servers.
type idleTopic struct {
	e        *entrant
	system   *System
	topic    Topic
	ranges   int32
	producer *kafkaProducer
	began    time.Time
	// sent counts the orders.
	sent int64
	// fetches counts the Fetch requests of all consumers.
	fetches atomic.Int64
}

// idling measures what a record costs for each consumer of a topic, for some numbers of ranges. Every further topic
// gets servers of its own, so that no phase pays for the ranges of another.
func idling(sizes ...int32) func(*entrant) func() {
	return func(e *entrant) func() {
		e.longTurn = time.Duration(3*len(sizes)) * e.length
		topics := []*idleTopic{e.newIdleTopic(e.system, sizes[0])}
		for _, ranges := range sizes[1:] {
			topics = append(topics, e.newIdleTopic(e.furtherServers(), ranges))
		}
		e.atEnd(func() { e.remove(topics[0].topic) })
		length := e.length
		e.length /= 10 // the first turn does not count
		return func() {
			defer func(own *System) { e.system, e.length = own, length }(e.system)
			for _, topic := range topics {
				e.system = topic.system // the phases measure and profile these servers
				topic.measure()
			}
		}
	}
}

// furtherServers starts another cluster of a build of vtop for the rest of the row.
func (e *entrant) furtherServers() *System {
	further := e.system.another(e)
	e.systems = append(slices.Clip(e.systems), further)
	e.atEnd(func() {
		e.systems = slices.DeleteFunc(slices.Clone(e.systems), func(s *System) bool { return s == further })
		for _, n := range further.cluster.Nodes {
			n.Kill()
		}
	})
	return further
}

func (e *entrant) newIdleTopic(system *System, ranges int32) *idleTopic {
	topic := system.Create(TopicSpec{Ranges: ranges})
	client := newClient(e, system.transactional, kgo.DefaultProduceTopic(topic.name), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	e.atEnd(client.Close)
	return &idleTopic{e: e, system: system, topic: topic, ranges: ranges, began: time.Now(),
		producer: &kafkaProducer{client: client, check: reportFirst(e, topic.name)}}
}

func (t *idleTopic) measure() {
	e, name := t.e, fmt.Sprint(t.ranges)
	t.write(1) // the producer has its id and its metadata
	e.settle()
	alone := e.phase(name+"-no-consumers", func() { t.write(t.records()) })
	e.note(alone, "CPU ms/record", alone.cpu.Seconds()*1e3/float64(t.records()))
	t.consumerPhase(name, alone)
	if t.ranges <= maxRangesWithoutSessions {
		t.consumerPhase(name+"-no-sessions", alone, kgo.DisableFetchSessions())
	}
}

// records is the number of records in a phase.
func (t *idleTopic) records() int { return max(1, int(t.e.length/idleInterval)) }

// write sends records to random ranges at a fixed rate, and waits for their answers.
func (t *idleTopic) write(records int) {
	began := time.Now()
	for i := range records {
		order := newOrder(t.sent, time.Since(t.began))
		order.Partition = rand.Int32N(t.ranges)
		t.sent++
		t.producer.client.Produce(context.Background(), order, t.producer.check)
		time.Sleep(time.Duration(i+1)*idleInterval - time.Since(began))
	}
	t.producer.Flush()
}

// consumerPhase repeats the writes of the phase alone with consumers that have caught up.
func (t *idleTopic) consumerPhase(name string, alone cost, options ...kgo.Opt) {
	e, records := t.e, t.records()
	ctx, cancel := context.WithCancel(e.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	tallies := make([]tally, idleConsumers)
	for i := range tallies {
		tallies[i].seen = make([]bool, int(t.sent)+2*records)
		client := newClient(e, t.system.transactional,
			append([]kgo.Opt{kgo.ConsumeTopics(t.topic.name), kgo.WithHooks(t)}, options...)...)
		reading.Go(func() { tallies[i].read(ctx, e, client, t.began) })
	}
	harness.Eventually(e, time.Minute, "the consumers of "+t.topic.name, func() error {
		for i := range tallies {
			if n := tallies[i].empty.Load(); n < t.ranges {
				return fmt.Errorf("consumer %d has read %d of %d ranges", i, n, t.ranges)
			}
		}
		return nil
	})
	t.write(records / 10)
	t.await(tallies)
	e.settle()
	var delivered []time.Duration
	before := t.fetches.Load()
	c := e.phase(name, func() { t.write(records); delivered = t.await(tallies) })
	deliveries := float64(records * idleConsumers)
	e.note(c, "CPU ms/record/consumer", c.cpu.Seconds()*1e3/deliveries)
	e.note(c, "the same less the writes", (c.cpu-alone.cpu).Seconds()*1e3/deliveries)
	e.note(c, "fetches/record/consumer", float64(t.fetches.Load()-before)/deliveries)
	e.noteTimes(c, "to the consumer, ", delivered)
}

func (t *idleTopic) await(tallies []tally) (delivered []time.Duration) {
	for i := range tallies {
		ages, err := tallies[i].await(t.sent, deliveryLimit)
		if err != nil {
			t.e.Fatalf("consumer %d of %s: %v", i, t.system.Name, err)
		}
		delivered = append(delivered, ages...)
	}
	return delivered
}

// OnBrokerWrite is a hook of franz-go.
func (t *idleTopic) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		t.fetches.Add(1)
	}
}
