package compare

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"
)

// exercise is a turn that only warms a JVM.
type exercise struct {
	system  *System
	prepare func(*entrant) func()
	length  time.Duration
}

// warmJVM returns a function that makes Java compile the code that a row needs, unless it has done so before.
//
// The work is mixed, because Java discards compiled code when a new kind of request arrives, and because a synchronous
// producer leaves CPU time to the compilers. After three minutes of only the steady work, Kafka needs twice as long
// for a synchronous write.
func warmJVM(t testing.TB, plain, syncing *System) func(Row) {
	var records, transactions sync.Once
	return func(r Row) {
		records.Do(func() {
			repeat(t, "records", 3*time.Minute, []exercise{
				{syncing, busy(500), time.Second / 2},
				{plain, pipelined(kib, smallSegment), time.Second},
				{plain, consuming, time.Second / 2},
				{plain, synchronous, 15 * time.Second},
				{plain, steady(2000), 15 * time.Second},
			})
		})
		if r.needs != needsTransactions {
			return
		}
		transactions.Do(func() {
			repeat(t, "transactions", 90*time.Second, []exercise{
				{plain, transacting(firstGeneration, 10), 15 * time.Second},
				{plain, transacting(secondGeneration, 10), 15 * time.Second},
			})
		})
	}
}

// warmQueues lets groups of each size drain backlogs. Each stays for many turns, because Kafka is idle while members
// join, but for only a minute, because its topic fills the disk.
func warmQueues(t testing.TB, plain *System, total time.Duration) {
	var exercises []exercise
	for _, members := range []int{10, 100, 1} {
		exercises = append(exercises, exercise{plain, func(e *entrant) func() {
			end := time.Now().Add(e.length)
			e.length = 3 * time.Second
			turn := draining(members)(e)
			return func() {
				for time.Now().Before(end) {
					turn()
				}
			}
		}, time.Minute})
	}
	repeat(t, "share groups", total, exercises)
}

// warmProduction repeats the turns of the row production, mostly with longer phases.
func warmProduction(t testing.TB, plain, syncing *System, total time.Duration) {
	repeat(t, "the row's own work", total, []exercise{
		{plain, production, 15 * time.Second},
		{syncing, production, 5 * time.Second},
	})
}

// repeat does the exercises in a circle until the time is over.
func repeat(t testing.TB, what string, total time.Duration, exercises []exercise) {
	fmt.Fprintf(os.Stderr, "\nwarming Java for %s with %s\n", total, what)
	for i, end := 0, time.Now().Add(total); time.Now().Before(end); i++ {
		x := exercises[i%len(exercises)]
		e := &entrant{TB: t, machine: &machine{t: t, systems: []*System{x.system}}, system: x.system,
			length: min(x.length, time.Until(end))}
		e.longTurn = e.length
		e.guarded(func() { e.turn = x.prepare(e) }) // may raise longTurn
		e.guarded(func() {
			defer e.leave()
			e.turn()
		})
	}
}
