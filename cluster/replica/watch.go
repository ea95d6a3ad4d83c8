package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/quiet"
)

// watches notifies those who wait for a range that it has changed: the connections of consumers, and WaitLeading.
type watches struct {
	any atomic.Int64 // number of watches; lets the write path skip the lock
	mu  sync.Mutex
	of  map[vtop.Range]map[quiet.Listener]int
}

func newWatches() *watches {
	return &watches{of: make(map[vtop.Range]map[quiet.Listener]int)}
}

// signal is a listener that sends on a buffered channel.
type signal chan<- struct{}

// Changed implements quiet.Listener.
func (s signal) Changed() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// add signals wake, without blocking, whenever one of the ranges changes. stop ends the watch and may be called twice.
func (w *watches) add(ranges []vtop.Range, wake chan<- struct{}) (stop func()) {
	ranges = slices.Clone(ranges)
	w.listen(signal(wake), ranges...)
	return sync.OnceFunc(func() { w.remove(signal(wake), ranges...) })
}

func (w *watches) listen(l quiet.Listener, ranges ...vtop.Range) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range ranges {
		if w.of[r] == nil {
			w.of[r] = make(map[quiet.Listener]int, 1)
		}
		w.of[r][l]++
	}
	w.any.Add(int64(len(ranges)))
}

func (w *watches) remove(l quiet.Listener, ranges ...vtop.Range) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range ranges {
		listeners := w.of[r]
		if listeners[l]--; listeners[l] <= 0 {
			delete(listeners, l)
		}
		if len(listeners) == 0 {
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
	for l := range w.of[r] {
		l.Changed()
	}
}

// QuietRanges returns what the Kafka API needs to leave the ranges without new records alone.
func (e *Engine) QuietRanges() quiet.Node { return quietRanges{e} }

type quietRanges struct{ e *Engine }

// Listen implements quiet.Node.
func (q quietRanges) Listen(r vtop.Range, l quiet.Listener) { q.e.watches.listen(l, r) }

// StopListening implements quiet.Node.
func (q quietRanges) StopListening(r vtop.Range, l quiet.Listener) { q.e.watches.remove(l, r) }

// Leader implements quiet.Node.
func (q quietRanges) Leader(r vtop.Range) quiet.Leader {
	if s := q.e.slots.get(r, false); s != nil {
		if ld := s.leading.Load(); ld != nil {
			return ld
		}
	}
	return nil
}

// Accepts implements quiet.Leader.
func (l *leadership) Accepts(spec vtop.FetchSpec) bool {
	if checkEpoch(l.r, spec.ClientEpoch, l.epoch) != nil || checkRead(l.r, spec.LastFetchedEpoch, l.epoch) != nil {
		return false
	}
	return spec.LastFetchedEpoch < 0 || l.slot.engine.diverging(l.r, spec, l.visibleStart(), l.log.End()) == nil
}

// Marks implements quiet.Leader.
func (l *leadership) Marks() quiet.Marks {
	if l.slot.leading.Load() != l {
		return quiet.Unknown
	}
	result, _, _ := l.watermarks()
	return quiet.Of(result)
}
