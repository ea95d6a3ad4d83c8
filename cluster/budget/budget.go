// Package budget limits the rate of background work, such as repair and compaction, so that clients keep their latency.
package budget

import (
	"sync"
	"time"
)

// A budget is a transfer rate that adapts to the client load: additive increase, multiplicative decrease. Each node
// measures its own load as a pressure from 0 to 100. This node's pressure is read ten times per second, and a source
// sends its pressure with each response.
//
//	initially           rateFirst, then rateIdle as soon as the node reports that it has no clients
//	below pressureLow   no clients: the rate doubles every StepTime, or rises by rateStep if there was
//	                    pressure before; it rises only while it is the transfer's bottleneck
//	in between          clients are active and not delayed: the rate rises by rateStep, up to rateShared
//	from pressureHigh   the rate falls to rateCut times the measured throughput, at most once per cutTime
//	unknown             the rate does not change
//
// The receiving node and each source have their own budget, because their loads differ. All jobs without a fixed rate
// share the budgets. A budget is dropped when the last of these jobs ends.
const (
	pressureLow  = 20
	pressureHigh = 60

	rateFirst  = 32 << 20
	rateIdle   = 256 << 20
	rateShared = 40 << 20 // per node with clients; low enough to preserve their latency (docs/performance.md)
	rateFloor  = 4 << 20
	rateTop    = 16 << 30
	rateStep   = 4 << 20
	rateCut    = 0.6

	// StepTime is the interval at which a budget should observe the pressure.
	StepTime = 100 * time.Millisecond
	cutTime  = 200 * time.Millisecond
)

// Budget is a Throttle whose rate follows pressure.
type Budget struct {
	*Throttle

	mu sync.Mutex
	// sawPressure is set once there was pressure. From then on the rate rises slowly.
	sawPressure        bool
	stepped, cut, seen time.Time
	// flow is the last measured throughput in bytes per second.
	flow float64
}

// New returns a budget at its initial rate.
func New() *Budget {
	now := time.Now()
	return &Budget{Throttle: NewThrottle(rateFirst), stepped: now, cut: now.Add(-cutTime), seen: now, flow: rateFirst}
}

// Observe adapts the rate to the node's pressure. A negative pressure means unknown.
func (b *Budget) Observe(pressure int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	switch {
	case pressure >= pressureHigh && now.Sub(b.cut) >= cutTime:
		b.measureLocked(now)
		b.sawPressure, b.cut, b.stepped = true, now, now
		b.setRate(max(min(b.Rate(), b.flow)*rateCut, rateFloor))
	case pressure >= pressureLow && pressure < pressureHigh:
		b.sawPressure = true
		if b.Rate() > rateShared {
			b.setRate(rateShared)
		}
		b.stepLocked(now, rateShared)
	case pressure >= 0 && pressure < pressureLow && !b.sawPressure && b.Rate() < rateIdle:
		b.setRate(rateIdle)
	case pressure >= 0 && pressure < pressureLow:
		b.stepLocked(now, rateTop)
	}
}

// stepLocked raises the rate towards top, at most once per StepTime, and only if the rate is the bottleneck.
func (b *Budget) stepLocked(now time.Time, top float64) {
	if now.Sub(b.stepped) < StepTime {
		return
	}
	held := b.measureLocked(now)
	b.stepped = now
	if !held {
		return
	}
	rate := b.Rate()
	if b.sawPressure {
		rate += rateStep
	} else {
		rate *= 2
	}
	b.setRate(min(rate, max(top, b.Rate())))
}

// measureLocked measures the throughput since the last call, and reports whether the rate limited it.
func (b *Budget) measureLocked(now time.Time) (held bool) {
	span := now.Sub(b.seen).Seconds()
	b.Throttle.mu.Lock()
	taken := b.Throttle.taken
	held = b.Throttle.waited
	b.Throttle.taken, b.Throttle.waited = 0, false
	b.Throttle.mu.Unlock()
	if span > 0 {
		b.flow = float64(taken) / span
	}
	b.seen = now
	return held
}
