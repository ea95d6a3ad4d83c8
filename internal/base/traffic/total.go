package traffic

import (
	"maps"
	"slices"
	"time"
)

// Window is the time that TotalRates covers.
const Window = windowSeconds * time.Second

// TotalRates returns the traffic of all ranges in the complete seconds of the last Window. So calls that are a Window
// apart count each batch once.
func (t *Table) TotalRates(now time.Time) Rates {
	t.ranges.mu.RLock()
	all := slices.Collect(maps.Values(t.ranges.byRange))
	t.ranges.mu.RUnlock()
	var sum Counts
	current := secondOf(now.Sub(processStart))
	for _, locked := range all {
		m := locked.read()
		last := secondOf(m.last)
		for s := max(0, max(current, last)-windowSeconds); s <= min(last, current-1); s++ {
			sum.add(*m.slot(s))
		}
	}
	return Rates{float64(sum.ProducedRecords) / windowSeconds, float64(sum.ProducedBytes) / windowSeconds,
		float64(sum.FetchedBytes) / windowSeconds}
}
