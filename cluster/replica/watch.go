package replica

import (
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
)

// watches wakes the callers that wait for a range to change: fetches that found no records, and WaitLeading.
type watches struct {
	any atomic.Int64 // number of watches; lets the write path skip the lock
	mu  sync.Mutex
	of  map[vtop.Range]map[chan<- struct{}]int
}

func newWatches() *watches {
	return &watches{of: make(map[vtop.Range]map[chan<- struct{}]int)}
}

// add signals wake, without blocking, whenever one of the ranges changes. stop ends the watch and may be called twice.
func (w *watches) add(ranges []vtop.Range, wake chan<- struct{}) (stop func()) {
	ranges = append([]vtop.Range(nil), ranges...)
	w.mu.Lock()
	for _, r := range ranges {
		if w.of[r] == nil {
			w.of[r] = make(map[chan<- struct{}]int, 1)
		}
		w.of[r][wake]++
	}
	w.any.Add(int64(len(ranges)))
	w.mu.Unlock()
	var once sync.Once
	return func() { once.Do(func() { w.remove(ranges, wake) }) }
}

func (w *watches) remove(ranges []vtop.Range, wake chan<- struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range ranges {
		chans := w.of[r]
		if chans[wake]--; chans[wake] <= 0 {
			delete(chans, wake)
		}
		if len(chans) == 0 {
			delete(w.of, r)
		}
	}
	w.any.Add(-int64(len(ranges)))
}

// moved wakes the watchers of r.
func (w *watches) moved(r vtop.Range) {
	if w.any.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for wake := range w.of[r] {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
}
