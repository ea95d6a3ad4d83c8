package kafka

import (
	"time"

	"github.com/vtop-log/vtop/internal/base/traffic"
)

const (
	// longWait is the wait for memory that the status reports, and longWaitShown for how long after its end.
	longWait      = 2 * time.Second
	longWaitShown = 15 * time.Second
)

// MemoryWaits describes the long waits for memory that last or have just ended: at most one for requests, one for their
// processing, and one for responses.
func (s *Server) MemoryWaits() (waits []traffic.MemoryWait) {
	for _, b := range []*budget{s.requests, s.work, s.responses} {
		if w, ok := b.longWait(time.Now()); ok {
			w.Responses = b == s.responses
			waits = append(waits, w)
		}
	}
	return waits
}

func (b *budget) longWait(now time.Time) (traffic.MemoryWait, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, w := range b.waiting {
		b.noteWaitLocked(w, now)
	}
	return b.lastLong, !b.lastLongAt.IsZero() && now.Sub(b.lastLongAt) < longWaitShown
}

// noteWaitLocked remembers a wait if it is long, and who holds the most memory for a socket that is not ready.
func (b *budget) noteWaitLocked(w *waiter, now time.Time) {
	waited := now.Sub(w.since)
	if waited < longWait || now.Sub(b.lastLongAt) < time.Second && waited <= b.lastLong.Waited {
		return
	}
	b.lastLongAt = now
	b.lastLong = traffic.MemoryWait{Client: w.claim.client, Waited: waited, Waiting: len(b.waiting), Limit: b.size}
	var most int64
	for e := b.exposed.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*claim); c.bytes > most {
			most, b.lastLong.Holder = c.bytes, c.client
		}
	}
}
