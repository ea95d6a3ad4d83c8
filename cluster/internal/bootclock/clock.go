// Package bootclock is the clock for lease deadlines and failure detection. It includes time spent suspended, so that a
// leader that was suspended beyond its deadline sees that its lease has expired (I7).
//
// The kernel's clock for that needs a system call, which is too slow for every batch. Go's monotonic clock runs at the
// same rate, but stops during a suspension. So a Clock adds their difference to it, and measures that again whenever
// the monotonic clock or the wall clock has moved by maxAge. The wall clock only triggers this: it jumps when the
// machine resumes, but its value never becomes part of a result.
package bootclock

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// maxAge is how long a measured difference is used.
const maxAge = 10 * time.Millisecond

// Clock never goes back. It is safe for concurrent use.
type Clock struct {
	cheap func() (monotonic, wall time.Duration)
	exact func() time.Duration

	// mu orders the writers of the following fields.
	mu sync.Mutex
	// lead is how far the exact clock is at least ahead of the monotonic one.
	lead atomic.Int64
	// monotonic and wall were read before lead was measured, and are stored after it.
	monotonic, wall atomic.Int64
}

// New returns the clock of this machine.
func New() *Clock {
	origin := time.Now()
	return newClock(func() (monotonic, wall time.Duration) {
		now := time.Now()
		return now.Sub(origin), time.Duration(now.UnixNano())
	}, kernelTime)
}

func newClock(cheap func() (monotonic, wall time.Duration), exact func() time.Duration) *Clock {
	c := &Clock{cheap: cheap, exact: exact}
	c.lead.Store(math.MinInt64)
	c.measure()
	return c
}

// Now returns the time since the machine has started.
func (c *Clock) Now() time.Duration {
	monotonic, wall := c.cheap()
	if monotonic-time.Duration(c.monotonic.Load()) >= maxAge || (wall-time.Duration(c.wall.Load())).Abs() >= maxAge {
		monotonic = c.measure()
	}
	return monotonic + time.Duration(c.lead.Load())
}

// measure raises lead, and returns the monotonic time at its end. A pause between its readings makes the difference too
// small, never too large, and counts towards maxAge.
func (c *Clock) measure() time.Duration {
	before, wall := c.cheap()
	exact := c.exact()
	after, _ := c.cheap()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lead.Store(max(c.lead.Load(), int64(exact-after)))
	c.monotonic.Store(int64(before))
	c.wall.Store(int64(wall))
	return after
}

func kernelTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clockWithSuspend, &ts); err != nil {
		panic(fmt.Sprintf("clock_gettime: %v", err)) // all supported systems have this clock
	}
	return time.Duration(ts.Nano())
}
