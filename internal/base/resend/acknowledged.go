package resend

import (
	"math"
	"sync"
)

// Stream is one epoch of a producer on a range as the client names it. It outlasts a topic that is created again.
type Stream struct {
	Topic string
	Index int32
	ID    int64
	Epoch int16
}

// Acknowledged has the sequence number that follows the last batch of each stream that this node has acknowledged. A
// batch with that number is its producer's oldest, so it needs no failed attempt to prove that. The zero value is
// ready, and safe for concurrent use.
type Acknowledged struct {
	mu   sync.Mutex
	next map[Stream]int32
}

// Note records the acknowledgement of a batch. In a full table, a new stream replaces a random one.
func (a *Acknowledged) Note(s Stream, sequence int32, records int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.next == nil {
		a.next = map[Stream]int32{}
	}
	next := (sequence + int32(records)) & math.MaxInt32
	old, known := a.next[s]
	if known && After(old, next) {
		return // a duplicate of an earlier batch
	}
	if !known && len(a.next) >= maxProducers {
		for random := range a.next {
			delete(a.next, random)
			break
		}
	}
	a.next[s] = next
}

// Precedes reports whether the batch before the one with this sequence number was acknowledged here.
func (a *Acknowledged) Precedes(s Stream, sequence int32) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	next, known := a.next[s]
	return known && next == sequence
}
