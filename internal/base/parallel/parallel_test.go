package parallel

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestFor_CallsEachIndexOnceWithinTheLimit(t *testing.T) {
	const limit = 3
	for _, n := range []int{0, 1, 2, 10} {
		synctest.Test(t, func(t *testing.T) {
			calls, release, done := make([]int, n), make(chan struct{}), make(chan struct{})
			var started atomic.Int64
			go func() {
				defer close(done)
				For(n, limit, func(i int) {
					started.Add(1)
					<-release
					calls[i]++
				})
			}()
			synctest.Wait()
			if got := int(started.Load()); got != min(n, limit) {
				t.Errorf("%d of %d calls run at the same time, want %d", got, n, min(n, limit))
			}
			close(release)
			<-done
			for i, count := range calls {
				if count != 1 {
					t.Errorf("index %d of %d was called %d times", i, n, count)
				}
			}
		})
	}
}
