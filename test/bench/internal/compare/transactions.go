package compare

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
)

const manyProducers = 50

// transacting lets producers commit one transaction after another, while a read_committed consumer reads them.
func transacting(g generation, producers int) func(*entrant) func() {
	return func(e *entrant) func() {
		team := e.newTeam(g, producers)
		return func() {
			if e.system.beforeTransactions != nil {
				e.system.beforeTransactions()
			}
			e.settle()
			var times [][]time.Duration
			c := e.phase("", func() { times = team.commitFor(e.length) })
			all := slices.Concat(times...)
			e.note(c, "transactions/s", combinedRate(times))
			e.noteTimes(c, "", all)
			e.noteTimes(c, "to the consumer, ", team.reader.await())
			e.noteEach(c, "transaction", len(all))
		}
	}
}

// combinedRate adds up the operations per second of several workers. Each counts with its own time, so a worker whose
// last operation is slow does not lower the rate of those that have stopped.
func combinedRate(workers [][]time.Duration) (perSecond float64) {
	for _, times := range workers {
		var worked time.Duration
		for _, took := range times {
			worked += took
		}
		perSecond += float64(len(times)) / worked.Seconds()
	}
	return perSecond
}

// team is the transactional producers of a topic, and its consumer.
type team struct {
	t         testing.TB
	producers []*transactor
	reader    *reader
}

// newTeam returns producers that have committed a transaction each.
func (e *entrant) newTeam(g generation, producers int) *team {
	topic := e.topic(bulkRanges)
	m := &team{t: e, reader: e.newReader(topic)}
	for i := range producers {
		p := newTransactor(e, e.system.transactional, g, fmt.Sprint(topic.name, "-", i), topic.name)
		e.atEnd(p.client.Close)
		m.producers = append(m.producers, p)
	}
	m.commitFor(0)
	m.reader.await()
	return m
}

// commitFor returns the durations of each producer's transactions.
func (m *team) commitFor(length time.Duration) [][]time.Duration {
	times, errs := make([][]time.Duration, len(m.producers)), make([]error, len(m.producers))
	var running sync.WaitGroup
	for i, p := range m.producers {
		running.Go(func() {
			times[i] = measure.TimeEach(length, func() {
				if errs[i] = p.transact(m.t.Context(), func() []byte { return m.reader.stamped(100) }); errs[i] != nil {
					runtime.Goexit()
				}
			})
		})
	}
	running.Wait()
	if err := cmp.Or(errs...); err != nil {
		m.t.Fatalf("a transaction failed: %v", err)
	}
	return times
}
