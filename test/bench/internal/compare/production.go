package compare

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	productionGroups = 3
	// lowRate and highRate are the records a second of the two steady phases.
	lowRate, highRate = 500, 5000
)

// shop is the applications of one turn of the row production.
type shop struct {
	e         *entrant
	began     time.Time
	producers []*kafkaProducer
	groups    []*group
	// sent counts the orders.
	sent atomic.Int64
}

// production writes orders to a new topic in each turn: at two fixed rates, and then as fast as possible.
func production(e *entrant) func() {
	e.longTurn = 5*time.Minute + 4*e.length // Kafka with sync can fall far behind
	return func() {
		e.system.volumes.trim(e)
		topic := e.system.Create(TopicSpec{Ranges: keyedRanges})
		defer e.remove(topic)
		e.system.access.checkEnforced(e, topic.name)
		s := &shop{e: e, began: time.Now()}
		defer s.open(topic.name)()
		if e.system.beforeCommits != nil {
			e.system.beforeCommits()
		}
		s.pace(highRate, e.length/10) // not measured: the clients connect and log in
		s.steadyPhase(lowRate)
		s.steadyPhase(highRate)
		s.floodPhase()
		e.note(cost{}, "peak memory of a server, MiB", float64(measure.PeakMemory(e, e.system.PIDs()))/(1<<20))
	}
}

// open starts the clients, and waits until the groups are balanced.
func (s *shop) open(topic string) (closeAll func()) {
	e := s.e
	ctx, cancel := context.WithCancel(e.Context())
	mostOrders := maxBulkBytes/minOrderBytes + int(2*highRate*e.length.Seconds())
	for i := range productionGroups {
		g := &group{name: fmt.Sprint(topic, "-", i), tally: tally{seen: make([]bool, mostOrders)}}
		for range groupMembers {
			g.join(ctx, e, e.system.access, topic, s.began)
		}
		s.groups = append(s.groups, g)
	}
	for range keyedProducers {
		client := e.system.access.connect(e, writerUser, kgo.DefaultProduceTopic(topic),
			kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		s.producers = append(s.producers, &kafkaProducer{client: client, check: reportFirst(e, topic)})
	}
	for _, g := range s.groups {
		harness.Eventually(e, time.Minute, "group "+g.name, g.balanced)
	}
	return func() {
		cancel()
		for _, g := range s.groups {
			g.members.Wait()
		}
		for _, p := range s.producers {
			p.Close()
		}
		s.awaitGroups() // finds late repeats
	}
}

func (s *shop) send(p *kafkaProducer) (bytes int) {
	order := newOrder(s.sent.Add(1)-1, time.Since(s.began))
	bytes = len(order.Value)
	p.client.Produce(context.Background(), order, p.check)
	return bytes
}

// awaitGroups waits until every group has every order once, and returns the times until their delivery.
func (s *shop) awaitGroups() (delivered []time.Duration) {
	for _, g := range s.groups {
		if s.e.Failed() {
			s.e.FailNow()
		}
		ages, err := g.await(s.sent.Load(), deliveryLimit)
		if err != nil {
			s.e.Fatalf("group %s of %s: %v", g.name, s.e.system.Name, err)
		}
		delivered = append(delivered, ages...)
	}
	return delivered
}

// pace sends orders at a fixed rate, without waiting for answers.
func (s *shop) pace(perSecond int, length time.Duration) (delivered []time.Duration) {
	interval, began := time.Second/time.Duration(perSecond), time.Now()
	for i := range max(1, length/interval) {
		time.Sleep(i*interval - time.Since(began))
		s.send(s.producers[i%keyedProducers])
	}
	for _, p := range s.producers {
		p.Flush()
	}
	return s.awaitGroups()
}

func (s *shop) steadyPhase(perSecond int) {
	e := s.e
	e.settle()
	var delivered []time.Duration
	c := e.phase(fmt.Sprint(perSecond), func() { delivered = s.pace(perSecond, e.length) })
	e.noteTimes(c, "to the consumer, ", delivered)
	e.note(c, "% of a CPU", 100*c.cpu.Seconds()/c.took.Seconds())
	e.noteDevice(c)
}

// flood sends orders as fast as the system takes them, and waits for their delivery.
func (s *shop) flood(length time.Duration) (bytes int) {
	var over atomic.Bool
	defer time.AfterFunc(length, func() { over.Store(true) }).Stop()
	var sending sync.WaitGroup
	var total atomic.Int64
	for _, p := range s.producers {
		sending.Go(func() {
			own := s.send(p)
			for own < maxBulkBytes/keyedProducers && !over.Load() {
				own += s.send(p)
			}
			p.Flush()
			total.Add(int64(own))
		})
	}
	sending.Wait()
	s.awaitGroups()
	return int(total.Load())
}

func (s *shop) floodPhase() {
	e := s.e
	e.settle()
	before, bytes := s.sent.Load(), 0
	c := e.phase("max", func() { bytes = s.flood(e.length) })
	e.note(c, "records/s", float64(s.sent.Load()-before)/c.took.Seconds())
	e.noteBytes(c, bytes)
	e.noteDevice(c)
}

func (e *entrant) noteDevice(c cost) {
	if c.hasDisk {
		e.note(c, "device writes/s", float64(c.disk.Writes)/c.took.Seconds())
		e.note(c, "device flushes/s", float64(c.disk.Flushes)/c.took.Seconds())
		e.note(c, "device MB/s", float64(c.disk.WrittenBytes)/1e6/c.took.Seconds())
	}
	if e.system.volumes != nil {
		e.note(c, "the volumes' models, % of a CPU", 100*c.modelling.Seconds()/c.took.Seconds())
	}
}
