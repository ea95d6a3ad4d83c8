// Package resend finds the oldest batch that an idempotent producer has yet to deliver (I14).
//
// A log that does not know a producer cannot judge a sequence number above 0: it may have dropped the earlier
// batches, or the client may be about to send them again. Only the client knows, and it shows it after a temporary
// error, because it then goes back to its oldest unacknowledged batch. So a batch is the oldest if it has failed on
// this node before, and no earlier one has.
package resend

import (
	"sync"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// maxProducers limits a Table (I13). A producer whose entry is dropped needs one more attempt.
	maxProducers = 1 << 16
	// Patience is how long a failed batch holds later ones back if it does not come again. The client has then given it
	// up, or has delivered it to another leader.
	Patience = 30 * time.Second
)

// Producer is one epoch of an idempotent producer on one range.
type Producer struct {
	Range vtop.Range
	ID    int64
	Epoch int16
}

// Attempt is the arrival of a batch at this node.
type Attempt struct {
	Producer Producer
	// Sequence is that of the first record.
	Sequence int32
	Arrived  time.Time
	// Ended counts the ended transactions of the producer. A final error matters only until the next ending.
	Ended uint64
}

// Position is the place of a batch among the failed batches of its producer.
type Position int

const (
	// Unproven means that an earlier batch may be missing. The client must try again.
	Unproven Position = iota
	// Oldest means that the client has gone back to this batch, so the producer may begin with it.
	Oldest
	// AfterFinal means that an earlier batch has got an error that clients don't retry.
	AfterFinal
)

// Table has the earliest failed batch of each producer. The zero value is ready, and safe for concurrent use.
type Table struct {
	mu       sync.Mutex
	earliest map[Producer]failure
}

type failure struct {
	sequence int32
	final    bool
	ended    uint64
	at       time.Time
}

func (f failure) holdsBack(a Attempt) bool {
	return After(a.Sequence, f.sequence) && a.Arrived.Sub(f.at) < Patience && (!f.final || f.ended == a.Ended)
}

// Failed records the end of an attempt, whether or not the batch reached the log. For a refused batch, call it before
// the next request of the connection is admitted. Attempts that the client does not see must not be recorded.
func (t *Table) Failed(a Attempt, final bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch f, known := t.earliest[a.Producer]; {
	case known && f.holdsBack(a):
		return
	case t.earliest == nil:
		t.earliest = map[Producer]failure{}
	case !known && len(t.earliest) >= maxProducers:
		for random := range t.earliest {
			delete(t.earliest, random)
			break
		}
	}
	t.earliest[a.Producer] = failure{a.Sequence, final, a.Ended, time.Now()}
}

// Position compares a batch with those that have failed.
func (t *Table) Position(a Attempt) Position {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch f, known := t.earliest[a.Producer]; {
	case known && f.sequence == a.Sequence:
		return Oldest
	case f.final && f.holdsBack(a):
		return AfterFinal
	}
	return Unproven
}

// Delivered drops the entry of a producer after an acknowledgement. The log knows the producer from then on.
func (t *Table) Delivered(p Producer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.earliest, p)
}

// After reports whether sequence number a comes after b. Sequence numbers wrap to 0 after 2^31-1.
func After(a, b int32) bool {
	d := (a - b) & (1<<31 - 1)
	return d != 0 && d < 1<<30
}
