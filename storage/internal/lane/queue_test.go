package lane

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Writes enter while their sizes fit, then one for each that leaves, and all once they have waited too long.
func TestQueue_Turns(t *testing.T) {
	for size, fit := range map[int64]int64{queueBytes / 24: 24, 10 * queueBytes: leastParallel} {
		synctest.Test(t, func(t *testing.T) {
			q, sizeNow := NewQueue(), func() int64 { return size }
			var entered atomic.Int64
			want := func(n int64) {
				t.Helper()
				if synctest.Wait(); entered.Load() != n {
					t.Errorf("%d more writes of %d bytes have entered, want %d", entered.Load(), size, n)
				}
			}
			first := q.Enter(sizeNow)
			for range 50 {
				go func() { q.Enter(sizeNow); entered.Add(1) }()
			}
			want(fit - 1)
			first.Leave()
			want(fit)
			time.Sleep(maxDelay)
			want(50)
		})
	}
}
