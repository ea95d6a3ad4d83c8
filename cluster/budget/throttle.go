package budget

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/wait"
)

// Throttle is a token bucket that counts bytes. A caller may take more than the bucket holds and then waits until the
// deficit is refilled, so requests of any size pass at the rate. The burst is rate times burstTime, and at least one
// chunk.
type Throttle struct {
	mu      sync.Mutex
	rate    float64 // bytes per second
	minimum float64 // the rate never falls below it
	tokens  float64 // negative for a deficit
	at      time.Time
	// taken counts the bytes taken and not returned. waited is true if a caller had to wait since the last measurement.
	taken  int64
	waited bool
}

const (
	burstTime = 50 * time.Millisecond
	chunkSize = manifest.ChunkSize
)

// NewThrottle returns a throttle with a rate in bytes per second.
func NewThrottle(rate float64) *Throttle {
	return &Throttle{rate: rate, tokens: chunkSize, at: time.Now()}
}

func (b *Throttle) refillLocked(now time.Time) {
	b.tokens += b.rate * now.Sub(b.at).Seconds()
	b.tokens = min(b.tokens, max(b.rate*burstTime.Seconds(), chunkSize))
	b.at = now
}

// setRate changes the rate from now on.
func (b *Throttle) setRate(rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(time.Now())
	b.rate = max(rate, b.minimum)
}

// SetMinimum keeps the rate at or above a number of bytes per second, whatever the pressure.
func (b *Throttle) SetMinimum(rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(time.Now())
	b.minimum, b.rate = rate, max(b.rate, rate)
}

// Rate returns the rate in bytes per second.
func (b *Throttle) Rate() float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rate
}

// Reserve takes n bytes, and returns the time until they are available.
func (b *Throttle) Reserve(n int) (pause time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(time.Now())
	b.tokens -= float64(n)
	b.taken += int64(n)
	if b.tokens < 0 {
		pause, b.waited = time.Duration(-b.tokens/b.rate*float64(time.Second)), true
	}
	return pause
}

// Take reserves n bytes and waits until they are available. If ctx ends first, it undoes the reservation and returns
// the cause.
func (b *Throttle) Take(ctx context.Context, n int) error {
	pause := b.Reserve(n)
	if pause == 0 {
		return context.Cause(ctx)
	}
	if err := wait.Sleep(ctx, pause); err != nil {
		b.GiveBack(n)
		return err
	}
	return nil
}

// GiveBack returns unused bytes to the bucket.
func (b *Throttle) GiveBack(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens += float64(n)
	b.taken -= int64(n)
}
