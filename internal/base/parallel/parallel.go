// Package parallel runs the iterations of a loop at the same time.
package parallel

import (
	"sync"
	"sync/atomic"
)

// For calls fn for 0 to n-1, at most limit at a time, and waits for all calls. A single call runs on the caller's
// goroutine.
func For(n, limit int, fn func(i int)) {
	if n == 1 {
		fn(0)
		return
	}
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(n, limit) {
		workers.Go(func() {
			for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
				fn(i - 1)
			}
		})
	}
	workers.Wait()
}

// maxPeerCalls is the number of calls to other nodes that one loop has in flight (I13).
const maxPeerCalls = 16

// ForPeers is For with the limit for a loop that makes one call to each of n nodes.
func ForPeers(n int, fn func(i int)) { For(n, maxPeerCalls, fn) }
