package compare

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

const manyProducers = 50

// transacting lets producers commit one transaction after another, while a read_committed consumer reads them.
func transacting(g generation, producers int) func(*entrant) func() {
	return func(e *entrant) func() {
		team := e.newTeam(g, max(producers, nodes))
		commit := team.together
		if producers == 1 {
			commit = team.oneByOne
		}
		return func() {
			if e.system.beforeTransactions != nil {
				e.system.beforeTransactions()
			}
			e.settle()
			var times [][]time.Duration
			c := e.phase("", func() { times = commit(e.length) })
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

// newTeam returns producers that have committed a transaction each. Their coordinators are spread evenly.
func (e *entrant) newTeam(g generation, producers int) *team {
	topic := e.topic(bulkRanges)
	m := &team{t: e, reader: e.newReader(topic)}
	for _, id := range spreadIDs(e, e.system.transactional, topic.name, producers) {
		p := newTransactor(e, e.system.transactional, g, id, topic.name)
		e.atEnd(p.client.Close)
		m.producers = append(m.producers, p)
	}
	m.together(0)
	m.reader.await()
	return m
}

// spreadIDs returns transactional ids of which no node coordinates more than its share.
func spreadIDs(t testing.TB, seeds []string, prefix string, count int) (ids []string) {
	client := newClient(t, seeds, harness.ClientOptions(seeds)...)
	defer client.Close()
	onNode := map[int32]int{}
	for i := 0; len(ids) < count; i++ {
		id := fmt.Sprint(prefix, "-", i)
		var found kadm.FindCoordinatorResponse
		harness.Eventually(t, time.Minute, "the coordinator of "+id, func() error {
			found = kadm.NewClient(client).FindTxnCoordinators(t.Context(), id)[id]
			return found.Err
		})
		if onNode[found.NodeID] <= len(ids)/nodes {
			onNode[found.NodeID]++
			ids = append(ids, id)
		}
	}
	return ids
}

// oneByOne gives each producer an equal part of the time, and returns their transactions as those of one producer.
// With only one id, the place of its coordinator would decide a comparison.
func (m *team) oneByOne(length time.Duration) [][]time.Duration {
	var times []time.Duration
	for _, p := range m.producers {
		alone := &team{t: m.t, producers: []*transactor{p}, reader: m.reader}
		times = append(times, alone.together(length / time.Duration(len(m.producers)))[0]...)
	}
	return [][]time.Duration{times}
}

// together lets all producers work at the same time, and returns the durations of each one's transactions.
func (m *team) together(length time.Duration) [][]time.Duration {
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
