package admit

import "time"

// The bounds of the window in units. At the largest, a command has about 2 MiB.
const minWindow, firstWindow, maxWindow = 512, 4096, 32768

const (
	// applyTarget is how long the state machine should be busy while one request is in the window.
	applyTarget = 20 * time.Millisecond
	// slowShare raises the target to this part of a Raft round, so that slow disks and networks get larger batches.
	slowShare = 8
	// growthStep lets the windows of several nodes become equal.
	growthStep = 64
)

// window is the work that a node may have in the Raft group at one time. Every node applies the entries of all nodes,
// so each sees the load of all in its own state machine, and they need no messages to share it.
type window struct {
	size int
	// tight says that a request has had to wait, or was larger than its share.
	tight bool
	// These are sums over the requests that have finished since the last change of size.
	cost, count   int
	busy, elapsed time.Duration
}

// share is the most that one request counts for. So a few large requests leave room for small ones.
func (w *window) share() int { return w.size / 4 }

// finished records a request that has spent elapsed in the window, while the state machine was busy for busy. After a
// window's worth of them, it adapts the size and returns true. The window shrinks while it is held for another node.
func (w *window) finished(cost int, busy, elapsed time.Duration, held bool) bool {
	w.tight = w.tight || cost > w.share()
	w.cost, w.count, w.busy, w.elapsed = w.cost+cost, w.count+1, w.busy+busy, w.elapsed+elapsed
	if w.cost < w.size {
		return false
	}
	target := max(applyTarget*time.Duration(w.count), w.elapsed/slowShare)
	size, factor := w.size, float64(target)/float64(max(w.busy, 1))
	if held {
		factor = min(factor, 0.5)
	}
	if factor < 1 || w.tight {
		factor = (1 + min(factor, 3)) / 2 // half of the way, because one round is a noisy sample
		size = int(float64(size)*factor) + growthStep
	}
	*w = window{size: min(max(size, minWindow), maxWindow)}
	return true
}

// Batch limits a command that carries many changes to one window.
type Batch struct{ size, used int }

// Share is the most that one change counts for, and how much of one client's work a command should carry.
func (b *Batch) Share() int { return b.size / 4 }

// Add counts a change and returns true, if it leaves as much room as it takes. The first change always does.
func (b *Batch) Add(cost int) bool {
	cost = min(cost, b.Share())
	if b.used+2*cost > b.size {
		return false
	}
	b.used += cost
	return true
}

// Full reports whether no further change fits.
func (b *Batch) Full() bool { return b.used+2*ItemCost > b.size }
