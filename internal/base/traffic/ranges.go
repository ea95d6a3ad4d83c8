package traffic

import (
	"maps"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
)

// forgetAfter is how long a range without traffic keeps its meter.
const forgetAfter = 10 * time.Minute

// rangeMeters has the traffic of each range, from all connections. Like a range's log, each meter has its own lock.
type rangeMeters struct {
	mu       sync.RWMutex
	byRange  map[vtop.Range]*lockedMeter
	prunedAt time.Duration
}

type lockedMeter struct {
	sync.Mutex
	meter
}

func (all *rangeMeters) add(r vtop.Range, now time.Duration, n Counts) {
	all.mu.RLock()
	m := all.byRange[r]
	all.mu.RUnlock()
	if m == nil {
		m = all.create(r, now)
	}
	m.Lock()
	defer m.Unlock()
	m.add(now, n)
}

// create also removes idle meters from time to time, such as those of deleted topics.
func (all *rangeMeters) create(r vtop.Range, now time.Duration) *lockedMeter {
	all.mu.Lock()
	defer all.mu.Unlock()
	if now-all.prunedAt > time.Minute {
		all.prunedAt = now
		maps.DeleteFunc(all.byRange, func(_ vtop.Range, m *lockedMeter) bool { return now-m.read().last > forgetAfter })
	}
	if all.byRange == nil {
		all.byRange = map[vtop.Range]*lockedMeter{}
	}
	if all.byRange[r] == nil {
		all.byRange[r] = &lockedMeter{meter: meter{first: now, last: now}}
	}
	return all.byRange[r]
}

func (m *lockedMeter) read() meter {
	m.Lock()
	defer m.Unlock()
	return m.meter
}

// RangeRates returns the rates of the ranges with recent traffic. All ranges of a topic are averaged over the same
// time, so that their rates add up.
func (t *Table) RangeRates(now time.Time) map[vtop.Range]Rates {
	t.ranges.mu.RLock()
	all := maps.Clone(t.ranges.byRange)
	t.ranges.mu.RUnlock()
	began, out := map[vtop.TopicID]time.Duration{}, map[vtop.Range]Rates{}
	for r, m := range all {
		if at, ok := began[r.Topic]; !ok || m.first < at { // first never changes
			began[r.Topic] = m.first
		}
	}
	for r, locked := range all {
		m := locked.read()
		if rates := m.rates(began[r.Topic], now.Sub(processStart)); rates != (Rates{}) {
			out[r] = rates
		}
	}
	return out
}
