package lane

import (
	"slices"
	"time"
)

const (
	// stretch makes a piece take at least that many times as long as the fastest probe. So the fixed cost of a sync is
	// about a third of the disk's time at most, on a slow disk too.
	stretch = 3
	// extra is added to the window, in sizes of a probe. It evens out the windows of nodes that share a disk.
	extra = 3
	// A window above wide probes is mostly the result of slow syncs, and not of extra.
	wide = 4 * extra
	// maxWindow is far above what a node buffers.
	maxWindow = 1 << 30
	// Probes are probeEvery apart. On a slow disk, the pause is probeShare probes long, up to a period.
	probeEvery = 250 * time.Millisecond
	probeShare = 20
	// A probe counts in its own period and in the next one that has a probe.
	period = 4 * time.Second
)

// window sizes the lane: it is a little more than the disk writes in the time of stretch probes. A probe is a small
// piece that is synced alone, so it shows how fast a sync can be.
type window struct {
	probeBytes, bytes int64

	nextProbe, periodEnd time.Time
	// fastest is the shortest probe of this period, and earlier is that of the one before.
	fastest, earlier time.Duration
	// rates has the bytes a second of the last syncs. Their median ignores a single stall.
	rates [3]float64
}

// isWastedBy reports whether writes of this size must be halved. If they fit only once, each runs alone, and much of
// the window is unused. With slow syncs, the rate that they measure then keeps the window too small for a second.
func (w *window) isWastedBy(size int64) bool {
	return w.bytes > wide*w.probeBytes && size < w.bytes && w.bytes < 2*size
}

// takeProbe reports whether the next piece must be a probe.
func (w *window) takeProbe(now time.Time) bool {
	if now.Before(w.nextProbe) {
		return false
	}
	w.probeAfter(now)
	return true
}

// probeAfter makes nodes that share a disk probe at the same instants. Otherwise each would measure the pieces of the
// others, and all windows would keep growing.
func (w *window) probeAfter(t time.Time) {
	w.nextProbe = t.Add(probeEvery - t.Sub(t.Truncate(probeEvery))) // Truncate alone drops the monotonic clock
}

func (w *window) noteProbe(now time.Time, took time.Duration) {
	if now.After(w.periodEnd) {
		w.earlier, w.fastest, w.periodEnd = w.fastest, took, now.Add(period)
	}
	w.fastest = min(w.fastest, took)
	if w.earlier == 0 {
		w.earlier = took
	}
	w.probeAfter(now.Add(min(probeShare*w.fastest, period)))
}

// noteSync adapts the window to a sync during which load bytes were in the lane.
func (w *window) noteSync(load int64, took time.Duration) {
	w.rates = [3]float64{w.rates[1], w.rates[2], float64(load) / took.Seconds()}
	sorted := w.rates
	slices.Sort(sorted[:])
	bytes := stretch * min(w.fastest, w.earlier).Seconds() * sorted[1]
	w.bytes = int64(min(bytes, maxWindow)) + extra*w.probeBytes
}
