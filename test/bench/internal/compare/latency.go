package compare

import (
	"runtime"
	"sync"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

// synchronous writes one record after another to one range.
func synchronous(e *entrant) func() {
	p := e.topic(1).Connect(Immediate)
	e.atEnd(p.Close)
	value, answered := harness.Payload(1, kib), make(chan struct{}, 1)
	done := func() { answered <- struct{}{} }
	return func() {
		e.settle()
		var times []time.Duration
		c := e.phase("", func() { times = measure.TimeEach(e.length, func() { p.Send(value, done); <-answered }) })
		e.noteTimes(c, "", times)
		e.noteEach(c, "record", len(times))
	}
}

// steady sends records at a fixed rate.
func steady(perSecond int) func(*entrant) func() {
	return func(e *entrant) func() {
		s := e.newStream(perSecond)
		return func() {
			e.settle()
			e.streamPhase("", s, e.pause)
		}
	}
}

// busy sends records at a fixed rate next to bulk writes and cold reads of other topics, and directly after those.
func busy(perSecond int) func(*entrant) func() {
	return func(e *entrant) func() {
		s, stored := e.newStream(perSecond), e.newBacklog()
		return func() {
			other := e.system.Create(TopicSpec{Ranges: bulkRanges})
			defer e.remove(other)
			bulk := bulkProducer(other)
			defer bulk.Close()
			stored.evict()
			e.settle()
			s.run(e.pause) // not measured: every system stalls shortly after the previous turn has deleted its topic
			// With more threads than CPUs, the kernel schedules the clients as if they were separate programs. Go
			// would let the small writes wait for up to 10 ms.
			usual := runtime.GOMAXPROCS(runtime.NumCPU() + 4)
			var rate float64
			c := e.streamPhase("during", s, func() {
				var reading sync.WaitGroup
				reading.Go(func() { stored.read(e.length) })
				defer reading.Wait()
				began := time.Now()
				rate = float64(flood(bulk, 16*kib, e.length, maxBulkBytes)) / time.Since(began).Seconds()
			})
			e.note(c, "bulk MB/s", rate/1e6)
			stored.noteCold(c)
			runtime.GOMAXPROCS(usual)
			e.streamPhase("after", s, e.pause)
		}
	}
}

func (e *entrant) pause() { time.Sleep(e.length) }

// streamPhase measures a stream until meanwhile returns.
func (e *entrant) streamPhase(name string, s *stream, meanwhile func()) cost {
	var acknowledged, delivered []time.Duration
	c := e.phase(name, func() { acknowledged, delivered = s.run(meanwhile) })
	e.noteTimes(c, "", acknowledged)
	e.noteTimes(c, "to the consumer, ", delivered)
	e.note(c, "% of a CPU", 100*c.cpu.Seconds()/c.took.Seconds())
	return c
}

func (e *entrant) noteTimes(c cost, prefix string, times []time.Duration) {
	p50, p99 := measure.Quantiles(times)
	e.note(c, prefix+"p50 ms", p50.Seconds()*1e3)
	e.note(c, prefix+"p99 ms", p99.Seconds()*1e3)
}

// noteEach notes the cost of one operation. The flushes show whether a system syncs.
func (e *entrant) noteEach(c cost, operation string, count int) {
	e.note(c, "CPU ms/"+operation, c.cpu.Seconds()*1e3/float64(count))
	if c.hasDisk {
		e.note(c, "disk flushes/"+operation, float64(c.disk.Flushes)/float64(count))
	}
}
