// Package repeat decides whether a batch that has the sequence number of a stored one is a retry of it.
//
// Kafka compares only the numbers. But if one range of a request fails, kafkajs takes back the numbers of all its
// ranges, and gives them to whatever it sends next. Other records would pass for a retry, and be acknowledged without
// being stored. So the leader compares the records. If they differ, it refuses the new batch for a short time, in
// which the real retry usually arrives and moves the client on to the next numbers. After that, it stores the batch.
package repeat

import (
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

const (
	// Wait is how long a reused sequence number is refused. By default, kafkajs retries after about 0.3, 0.9, 2.1, 4.5
	// and 9.3 seconds. So the stored batch has two attempts to return, and the new one has two more afterwards.
	Wait = 2 * time.Second
	// maxProducers limits a Judge (I13). A producer whose entry is dropped waits again.
	maxProducers = 1 << 14
)

// ErrReused is the temporary refusal of a batch. It matches vtop.ErrOverloaded, so callers retry after a pause. The
// Kafka API must leave that to the client, which sends the real retry only after this response.
var ErrReused error = reusedError{}

type reusedError struct{}

func (reusedError) Error() string { return "the sequence number is in use for other records" }
func (reusedError) Unwrap() error { return vtop.ErrOverloaded }

// Twin is a stored batch with the producer, epoch and first sequence number of a new one.
type Twin struct {
	Base, Last vtop.Offset
	// Restored is set if it comes from a backup, and Ended if it belongs to a transaction that has ended.
	Restored, Ended bool
}

// Verdict is what the leader does with a batch that has a twin.
type Verdict int

const (
	// ByNumbers leaves the decision to the sequence numbers, as in Kafka. They ignore restored batches.
	ByNumbers Verdict = iota
	// Duplicate acknowledges the twin.
	Duplicate
	// Store appends the batch, although its sequence number was used.
	Store
)

// Judge compares batches with their twins. The zero value is ready, and safe for concurrent use.
type Judge struct {
	// decoding lets one comparison at a time decompress records, which limits their memory (I13).
	decoding sync.Mutex

	mu      sync.Mutex
	refused map[producer]refusal
}

type producer struct {
	r     vtop.Range
	id    int64
	epoch int16
}

type refusal struct {
	sequence int32
	since    time.Time
}

// Decide returns the verdict on b, or ErrReused. stored is the twin's batch, or nil if it cannot be read any more. Decide
// may decompress both, so the caller must hold no lock.
func (j *Judge) Decide(r vtop.Range, b batch.Batch, twin Twin, stored batch.Batch, now time.Time) (Verdict, error) {
	switch {
	case stored == nil:
		return ByNumbers, nil
	case twin.Restored: // a producer that has begun again may write the same values again
		if len(stored) == len(b) && stored.CRC() == b.CRC() {
			return Duplicate, nil
		}
		return ByNumbers, nil
	}
	// The next transaction may write the records of an aborted one again. A late copy of the old request has their time.
	again := twin.Ended && stored.BaseTimestamp() != b.BaseTimestamp()
	if !again && !j.differ(stored, b) {
		return ByNumbers, nil
	}
	if j.waited(producer{r, b.ProducerID(), b.ProducerEpoch()}, b.BaseSequence(), now) {
		return Store, nil
	}
	return ByNumbers, Refuse(b, twin)
}

// Refuse returns ErrReused with the details.
func Refuse(b batch.Batch, twin Twin) error {
	return fmt.Errorf("%w: producer %d sends sequence %d, which the batch at offset %d has; retry", ErrReused,
		b.ProducerID(), b.BaseSequence(), twin.Base)
}

// waited reports whether the sequence number has been refused for long enough. The entry stays afterwards: a request for
// several ranges succeeds only when none of them waits.
func (j *Judge) waited(p producer, sequence int32, now time.Time) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch first, known := j.refused[p]; {
	case known && first.sequence == sequence:
		return now.Sub(first.since) >= Wait
	case j.refused == nil:
		j.refused = map[producer]refusal{}
	case !known && len(j.refused) >= maxProducers:
		for random := range j.refused {
			delete(j.refused, random)
			break
		}
	}
	j.refused[p] = refusal{sequence, now}
	return false
}
