package objstore

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop/wait"
)

const (
	// A store that throttles gets firstGap between two requests, and then up to maxGap. Below minGap, the limit ends.
	minGap, firstGap, maxGap = time.Millisecond, 10 * time.Millisecond, 250 * time.Millisecond
	// The gap is multiplied by slower after a refusal, and by faster after a success. So about one request in seven is
	// refused at the store's limit, and the full speed returns within four seconds.
	slower, faster = 1.5, 0.93
	// outageMemory is the time without a request after which a failure counts as a new outage.
	outageMemory = 2 * time.Minute
)

// lane spaces out the reads or the writes of a process while the store throttles them. It also knows for how long they
// have been failing. It is safe for concurrent use.
type lane struct {
	// turn keeps the waiting requests in order.
	turn *semaphore.Weighted

	mu sync.Mutex
	// gap is the least time between two requests. It last grew at the time slowed.
	gap          time.Duration
	sent, slowed time.Time
	// firstFailure is zero while the store answers.
	firstFailure, lastFailure time.Time
}

func newLane() *lane { return &lane{turn: semaphore.NewWeighted(1)} }

// awaitTurn returns the time at which a request may be sent, once that has come.
func (l *lane) awaitTurn(ctx context.Context) (time.Time, error) {
	if err := l.turn.Acquire(ctx, 1); err != nil {
		return time.Time{}, err
	}
	defer l.turn.Release(1)
	l.mu.Lock()
	pause := l.gap - time.Since(l.sent)
	l.mu.Unlock()
	if pause > 0 {
		if err := wait.Sleep(ctx, pause); err != nil {
			return time.Time{}, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = time.Now()
	return l.sent, nil
}

// record takes the outcome of a request. f is nil after a success.
func (l *lane) record(sent time.Time, f *failure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if f == nil || f.kind == permanent {
		if l.firstFailure, l.gap = (time.Time{}), time.Duration(float64(l.gap)*faster); l.gap < minGap {
			l.gap = 0
		}
		return
	}
	if l.firstFailure.IsZero() || now.Sub(l.lastFailure) > outageMemory {
		l.firstFailure = now
	}
	// A request that was sent before the last change says nothing about the new rate.
	if l.lastFailure = now; f.answer.throttles() && !sent.Before(l.slowed) {
		l.gap, l.slowed = min(max(time.Duration(float64(l.gap)*slower), firstGap), maxGap), now
	}
}

// failingFor returns how long no request has succeeded since one has failed, or 0.
func (l *lane) failingFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.firstFailure.IsZero() {
		return 0
	}
	return time.Since(l.firstFailure)
}
