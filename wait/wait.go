// Package wait has the ways in which goroutines wait: for a time, with growing pauses between attempts, and for a
// signal. It uses the timers of package time alone, so that tests in a bubble of testing/synctest control it.
package wait

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d and returns nil, or the cause of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// UntilTick returns the time until the clock shows the next multiple of interval. Periodic loops that wait for this
// long wake up together. That saves CPU on an idle node, where waking the process costs more than the work. Loops that
// can have much work should use Ticks instead, so that they don't delay clients in one burst.
func UntilTick(interval time.Duration) time.Duration {
	now := time.Now()
	return interval - now.Sub(now.Truncate(interval))
}

// Ticks yields once per interval until ctx ends. Like a time.Ticker, it skips ticks while the loop is busy.
func Ticks(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if !yield() {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// Spread yields all items, and pauses after each group of them, so that background work does not delay clients in one
// burst. The pauses add up to less than total. A short list has none. Once ctx ends, there are no more pauses.
func Spread[T any](ctx context.Context, items []T, total time.Duration) func(yield func(T) bool) {
	const groups, smallestGroup, shortList = 64, 16, 128
	size := max(len(items)/groups+1, smallestGroup)
	if len(items) <= shortList {
		size = shortList // one group, so no pause
	}
	return func(yield func(T) bool) {
		for i, item := range items {
			if i > 0 && i%size == 0 {
				_ = Sleep(ctx, total/groups)
			}
			if !yield(item) {
				return
			}
		}
	}
}

// Pause is how long to wait before the next attempt after n earlier failures in a row: shortest after none, twice as
// long after each, and at most longest. It is shortened at random by up to a half, so that many callers do not come
// back at the same moment.
func Pause(n int, shortest, longest time.Duration) time.Duration {
	d := shortest
	for ; n > 0 && d < longest; n-- {
		d *= 2
	}
	d = min(d, longest)
	return d/2 + rand.N(d/2+1)
}

// Backoff counts failed attempts and waits between them: see Pause. It belongs to one goroutine.
type Backoff struct {
	Min, Max time.Duration
	failures int
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	b.failures++
	return Pause(b.failures-1, b.Min, b.Max)
}

// Reset begins with Min again, because an attempt has succeeded.
func (b *Backoff) Reset() { b.failures = 0 }

// Sleep waits for the next pause. It returns the cause of ctx if that ends first.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Retry is a backoff for callers that don't sleep, but check whether the next attempt is due. The zero value is due.
type Retry struct {
	// Failures counts the failed attempts in a row.
	Failures int
	due      time.Time
}

// Failed counts a failed attempt, and returns the pause before the next one: see Pause.
func (r *Retry) Failed(shortest, longest time.Duration) time.Duration {
	pause := Pause(r.Failures, shortest, longest)
	r.Failures, r.due = r.Failures+1, time.Now().Add(pause)
	return pause
}

// Left returns the time until the next attempt, or 0 if it is due.
func (r *Retry) Left() time.Duration { return max(time.Until(r.due), 0) }

// Signal wakes one goroutine that receives from it. Signals that are sent before it receives count as one, so the
// receiver looks at everything that may have changed.
type Signal chan struct{}

// NewSignal returns a Signal that nobody has sent yet.
func NewSignal() Signal { return make(Signal, 1) }

// Send sends the signal. It never blocks.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Wait waits for the signal. It returns false if ctx ends first.
func (s Signal) Wait(ctx context.Context) bool {
	select {
	case <-s:
		return true
	case <-ctx.Done():
		return false
	}
}

// WaitAtMost is like Wait, but also returns false after d.
func (s Signal) WaitAtMost(ctx context.Context, d time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return s.Wait(ctx)
}
