package cluster

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// maxLeadAge is how long a measured difference is used.
const maxLeadAge = 10 * time.Millisecond

// bootClock is the clock for lease deadlines and failure detection. It includes time spent suspended, so that a leader
// that was suspended beyond its deadline sees that its lease has expired (I7). It never goes back, and is safe for
// concurrent use.
//
// The kernel's clock for that needs a system call, which is too slow for every batch. Go's monotonic clock runs at the
// same rate, but stops during a suspension. So a bootClock adds their difference to it, and measures that again
// whenever the monotonic clock or the wall clock has moved by maxLeadAge. The wall clock only triggers this: it jumps
// when the machine resumes, but its value never becomes part of a result.
type bootClock struct {
	cheap func() (monotonic, wall time.Duration)
	exact func() time.Duration

	// mu orders the writers of the following fields.
	mu sync.Mutex
	// lead is how far the exact clock is at least ahead of the monotonic one.
	lead atomic.Int64
	// monotonic and wall were read before lead was measured, and are stored after it.
	monotonic, wall atomic.Int64
}

// newBootClock returns the clock of this machine.
func newBootClock() *bootClock {
	origin := time.Now()
	return bootClockOn(func() (monotonic, wall time.Duration) {
		now := time.Now()
		return now.Sub(origin), time.Duration(now.UnixNano())
	}, kernelTime)
}

func bootClockOn(cheap func() (monotonic, wall time.Duration), exact func() time.Duration) *bootClock {
	c := &bootClock{cheap: cheap, exact: exact}
	c.lead.Store(math.MinInt64)
	c.measure()
	return c
}

// Now returns the time since the machine has started.
func (c *bootClock) Now() time.Duration {
	monotonic, wall := c.cheap()
	if monotonic-time.Duration(c.monotonic.Load()) >= maxLeadAge ||
		(wall-time.Duration(c.wall.Load())).Abs() >= maxLeadAge {
		monotonic = c.measure()
	}
	return monotonic + time.Duration(c.lead.Load())
}

// measure raises lead, and returns the monotonic time at its end. A pause between its readings makes the difference too
// small, never too large, and counts towards maxLeadAge.
func (c *bootClock) measure() time.Duration {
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
