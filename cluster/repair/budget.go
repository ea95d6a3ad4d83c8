package repair

import (
	"sync"
	"time"
)

// A budget is a transfer rate that adapts to the client load: additive increase, multiplicative decrease. Each node
// measures its own load as a pressure from 0 to 100. This node's pressure is read ten times per second, and a source
// sends its pressure with each response.
//
//	initially           rateFirst, then rateIdle as soon as the node reports that it has no clients
//	below pressureLow   no clients: the rate doubles every stepTime, or rises by rateStep if there was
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

	stepTime = 100 * time.Millisecond
	cutTime  = 200 * time.Millisecond
)

// budget is a throttle whose rate follows pressure.
type budget struct {
	*throttle

	mu sync.Mutex
	// sawPressure is set once there was pressure. From then on the rate rises slowly.
	sawPressure        bool
	stepped, cut, seen time.Time
	// flow is the last measured throughput in bytes per second.
	flow     float64
	observed int
}

func newBudget() *budget {
	now := time.Now()
	return &budget{throttle: newThrottle(rateFirst), stepped: now, cut: now.Add(-cutTime), seen: now, flow: rateFirst,
		observed: -1}
}

// reset returns the budget to its initial state.
func (b *budget) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.sawPressure, b.stepped, b.cut, b.seen, b.flow, b.observed = false, now, now.Add(-cutTime), now, rateFirst, -1
	b.setRate(rateFirst)
}

// observe adapts the rate to the node's pressure. A negative pressure means unknown.
func (b *budget) observe(pressure int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.observed = pressure
	switch {
	case pressure >= pressureHigh && now.Sub(b.cut) >= cutTime:
		b.measureLocked(now)
		b.sawPressure, b.cut, b.stepped = true, now, now
		b.setRate(max(min(b.current(), b.flow)*rateCut, rateFloor))
	case pressure >= pressureLow && pressure < pressureHigh:
		b.sawPressure = true
		if b.current() > rateShared {
			b.setRate(rateShared)
		}
		b.stepLocked(now, rateShared)
	case pressure >= 0 && pressure < pressureLow && !b.sawPressure && b.current() < rateIdle:
		b.setRate(rateIdle)
	case pressure >= 0 && pressure < pressureLow:
		b.stepLocked(now, rateTop)
	}
}

// stepLocked raises the rate towards top, at most once per stepTime, and only if the rate is the bottleneck.
func (b *budget) stepLocked(now time.Time, top float64) {
	if now.Sub(b.stepped) < stepTime {
		return
	}
	held := b.measureLocked(now)
	b.stepped = now
	if !held {
		return
	}
	rate := b.current()
	if b.sawPressure {
		rate += rateStep
	} else {
		rate *= 2
	}
	b.setRate(min(rate, max(top, b.current())))
}

// measureLocked measures the throughput since the last call, and reports whether the rate limited it.
func (b *budget) measureLocked(now time.Time) (held bool) {
	span := now.Sub(b.seen).Seconds()
	b.throttle.mu.Lock()
	taken := b.throttle.taken
	held = b.throttle.waited
	b.throttle.taken, b.throttle.waited = 0, false
	b.throttle.mu.Unlock()
	if span > 0 {
		b.flow = float64(taken) / span
	}
	b.seen = now
	return held
}

// current returns the rate in bytes per second.
func (b *budget) current() float64 {
	b.throttle.mu.Lock()
	defer b.throttle.mu.Unlock()
	return b.throttle.rate
}

// pressure returns the last observed pressure.
func (b *budget) pressure() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.observed
}

// meter computes the rate over the last few seconds, for display. It is not safe for concurrent use.
type meter struct {
	at    time.Time
	bytes int64
	rate  float64
}

// update takes the total number of bytes so far and returns bytes per second.
func (m *meter) update(total int64, now time.Time) int64 {
	span := now.Sub(m.at).Seconds()
	if m.at.IsZero() || total < m.bytes {
		m.at, m.bytes = now, total
		return int64(m.rate)
	}
	if span < 0.5 {
		return int64(m.rate)
	}
	fresh := float64(total-m.bytes) / span
	if m.rate == 0 {
		m.rate = fresh
	} else {
		m.rate += (fresh - m.rate) * min(span/5, 1)
	}
	m.at, m.bytes = now, total
	if m.rate < 1 {
		m.rate = 0
	}
	return int64(m.rate)
}
