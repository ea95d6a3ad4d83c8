// Package handover prepares a planned move of leases, so that no batch is in flight when they move.
//
// Such a batch would get REQUEST_TIMED_OUT, which cannot name the next leader, and a producer without idempotence would
// store it twice. So before the Raft leader takes a lease from a running holder, it asks that node to pause the range:
// to admit nothing new, and to commit what it has admitted.
//
// A pause only delays writes. No invariant depends on it, and the lease moves even if the pause fails.
package handover

import (
	"sync/atomic"
	"time"
)

// The limits of a pause (I13).
const (
	// FinishLimit is how long a move waits for the admitted batches.
	FinishLimit = time.Second
	// PauseLimit ends a pause after which the lease has not moved.
	PauseLimit = 2 * time.Second
	// pauseEvery is the shortest time between the starts of two pauses in one epoch. Without it, a grant that keeps
	// failing would stop all writes.
	pauseEvery = 10 * time.Second
)

// Gate admits the batches of one range in one epoch. The zero value is open. It is safe for concurrent use, and neither
// blocks nor allocates for a batch.
type Gate struct {
	working  atomic.Int32
	pausedAt atomic.Pointer[time.Time]
}

// Begin announces work that a move should wait for: admitting a batch, or answering one. End must follow.
func (g *Gate) Begin() { g.working.Add(1) }

// End ends the work of Begin.
func (g *Gate) End() { g.working.Add(-1) }

// Idle reports whether no work is between Begin and End.
func (g *Gate) Idle() bool { return g.working.Load() == 0 }

// Paused reports whether new batches must wait. Ask after Begin: then either the batch sees the pause, or Idle sees
// the batch.
func (g *Gate) Paused() bool {
	at := g.pausedAt.Load()
	return at != nil && time.Since(*at) < PauseLimit
}

// Pause starts a pause, unless the last one was too recent.
func (g *Gate) Pause() {
	if last := g.pausedAt.Load(); last == nil || time.Since(*last) >= pauseEvery {
		g.pausedAt.CompareAndSwap(last, new(time.Now()))
	}
}
