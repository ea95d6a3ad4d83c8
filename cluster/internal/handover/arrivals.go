package handover

import (
	"sync"
	"time"
)

// arrivalTime is how long the consumers of a range need to follow its lease.
const arrivalTime = time.Second

// Arrivals records when this node has taken over leases. The zero value is ready to use, also concurrently.
type Arrivals struct {
	mu   sync.Mutex
	last time.Time
	next chan struct{}
}

// Note records that this node is taking over a range that had a leader before.
func (a *Arrivals) Note() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.last = time.Now(); a.next != nil {
		close(a.next)
		a.next = nil
	}
}

// Recent reports whether consumers may be on their way to this node. Otherwise the next arrival closes next.
func (a *Arrivals) Recent() (recent bool, next <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.last) < arrivalTime {
		return true, nil
	}
	if a.next == nil {
		a.next = make(chan struct{})
	}
	return false, a.next
}
