// Package bytelimit has the token bucket behind every limit on bytes per second: quotas, repairs, and background reads.
//
// A caller may take more than the bucket holds, and then waits until the debt is paid. golang.org/x/time/rate refuses
// that, but all of our callers need it: a client's request has arrived already, and a batch cannot be split.
package bytelimit

import "time"

// longestPause keeps a pause within the range of a Duration.
const longestPause = 100 * 365 * 24 * time.Hour

// Bucket counts bytes. The zero value is full. Its owner locks it.
type Bucket struct {
	// Level is the number of bytes that were available at the time At. A negative one is debt.
	Level float64
	At    time.Time
}

// Take refills the bucket at rate bytes per second, up to burst bytes, and takes n. It returns the time until the debt
// is paid, or 0. rate must be positive.
func (b *Bucket) Take(n int, rate, burst float64, now time.Time) time.Duration {
	if now.After(b.At) {
		b.Level, b.At = b.Level+rate*now.Sub(b.At).Seconds(), now
	}
	b.Level = min(b.Level, burst) - float64(n)
	return time.Duration(min(max(-b.Level/rate, 0), longestPause.Seconds()) * float64(time.Second))
}
