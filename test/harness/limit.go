package harness

import (
	"context"
	"sync"
	"time"
)

// minTimeout is the minimum for every wait. Timeouts only end a hung test, and a busy machine can be many times
// slower than an idle one. A test that depends on timing must measure it explicitly.
const minTimeout = 2 * time.Minute

func atLeastMinTimeout(limit time.Duration) time.Duration { return max(limit, minTimeout) }

// Timeouts exclude the time in which this process was not scheduled, because the nodes could not run then either.
const (
	tick = 100 * time.Millisecond
	// lateFrom is the gap between two ticks that counts as a stall: the machine was suspended or had no free CPU.
	lateFrom = 500 * time.Millisecond
)

// stalls measures how long this process was stalled, starting with the first Limit.
var stalls = sync.OnceValue(func() *stallTimer {
	s := &stallTimer{}
	go s.watch(context.Background())
	return s
})

// stallTimer adds up all stalls.
type stallTimer struct {
	mu    sync.Mutex
	total time.Duration
}

func (s *stallTimer) watch(ctx context.Context) {
	for last := time.Now(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-time.After(tick):
		}
		gap := time.Since(last)
		if last = time.Now(); gap < lateFrom {
			continue
		}
		s.add(gap - tick)
	}
}

func (s *stallTimer) add(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total += d
}

func (s *stallTimer) sum() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// Stalled returns the total time since the first Limit in which this process did not run, because it was suspended or
// got no CPU.
func Stalled() time.Duration { return stalls().sum() }

// Limit is a timeout that does not advance during stalls. Its methods are safe for concurrent use.
type Limit struct {
	deadline time.Time
	before   time.Duration
}

// NewLimit starts a Limit.
func NewLimit(d time.Duration) Limit {
	before := stalls().sum()
	return Limit{time.Now().Add(d), before}
}

// Over reports whether the limit has expired. It waits briefly before it returns true, so that a stall that has just
// ended is taken into account.
func (l Limit) Over() bool {
	over := func() bool { return time.Now().After(l.deadline.Add(stalls().sum() - l.before)) }
	if !over() {
		return false
	}
	time.Sleep(2 * tick)
	return over()
}

// WithLimit returns a context that ends when the limit expires.
func WithLimit(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	l := NewLimit(d)
	go func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-time.After(tick):
				if l.Over() {
					cancel(context.DeadlineExceeded)
				}
			}
		}
	}()
	return ctx, func() { cancel(context.Canceled) }
}

// Within calls check until it returns nil. When the limit expires, it returns the last error.
func Within(d time.Duration, check func() error) error {
	for l := NewLimit(d); ; time.Sleep(20 * time.Millisecond) {
		err := check()
		if err == nil {
			return nil
		}
		if l.Over() {
			return err
		}
	}
}

// closed waits until c is closed. It returns false if the limit expires first.
func closed(c <-chan struct{}, d time.Duration) bool {
	for l := NewLimit(d); ; {
		select {
		case <-c:
			return true
		case <-time.After(tick):
			if l.Over() {
				return false
			}
		}
	}
}
