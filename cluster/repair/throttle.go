package repair

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/wait"
)

// throttle is a token bucket that counts bytes. A caller may take more than the bucket holds and then waits until the
// deficit is refilled, so requests of any size pass at the rate. The burst is rate times burstTime, and at least one
// chunk.
type throttle struct {
	mu     sync.Mutex
	rate   float64 // bytes per second
	tokens float64 // negative for a deficit
	at     time.Time
	// taken counts the bytes taken and not returned. waited is true if a caller had to wait since the last measurement.
	taken  int64
	waited bool
}

const burstTime = 50 * time.Millisecond

func newThrottle(rate float64) *throttle {
	return &throttle{rate: rate, tokens: chunkSize, at: time.Now()}
}

func (b *throttle) refillLocked(now time.Time) {
	b.tokens += b.rate * now.Sub(b.at).Seconds()
	b.tokens = min(b.tokens, max(b.rate*burstTime.Seconds(), chunkSize))
	b.at = now
}

// setRate changes the rate from now on.
func (b *throttle) setRate(rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(time.Now())
	b.rate = rate
}

// take reserves n bytes and waits until they are available. If ctx ends first, it undoes the reservation and returns
// the cause.
func (b *throttle) take(ctx context.Context, n int) error {
	b.mu.Lock()
	b.refillLocked(time.Now())
	b.tokens -= float64(n)
	b.taken += int64(n)
	pause := time.Duration(0)
	if b.tokens < 0 {
		pause, b.waited = time.Duration(-b.tokens/b.rate*float64(time.Second)), true
	}
	b.mu.Unlock()
	if pause == 0 {
		return context.Cause(ctx)
	}
	if err := wait.Sleep(ctx, pause); err != nil {
		b.giveBack(n)
		return err
	}
	return nil
}

// giveBack returns unused bytes to the bucket.
func (b *throttle) giveBack(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens += float64(n)
	b.taken -= int64(n)
}
