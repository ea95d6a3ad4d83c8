package budget

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/base/bytelimit"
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
	bucket  bytelimit.Bucket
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
	return &Throttle{rate: rate, bucket: bytelimit.Bucket{Level: chunkSize, At: time.Now()}}
}

func (b *Throttle) takeLocked(n int) time.Duration {
	return b.bucket.Take(n, b.rate, max(b.rate*burstTime.Seconds(), chunkSize), time.Now())
}

// setRate changes the rate from now on.
func (b *Throttle) setRate(rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.takeLocked(0) // the time so far counts at the old rate
	b.rate = max(rate, b.minimum)
}

// SetMinimum keeps the rate at or above a number of bytes per second, whatever the pressure.
func (b *Throttle) SetMinimum(rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.takeLocked(0) // the time so far counts at the old rate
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
	pause = b.takeLocked(n)
	b.taken += int64(n)
	b.waited = b.waited || pause > 0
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
	b.bucket.Level += float64(n)
	b.taken -= int64(n)
}
