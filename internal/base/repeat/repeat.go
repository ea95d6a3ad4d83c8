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

// Refusal is the temporary error for a reused sequence number. It matches vtop.ErrOverloaded, so callers retry after a
// pause. The Kafka API must leave that to the client, which sends the real retry only after this response.
type Refusal struct {
	judge    *Judge
	at       place
	sequence int32
	twin     vtop.Offset
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("producer %d sends sequence %d, which is in use for other records at offset %d; retry",
		r.at.producer.id, r.sequence, r.twin)
}

func (r *Refusal) Unwrap() error { return vtop.ErrOverloaded }

// Waive ends the wait if the producer has made a real retry in another range since the refused batch's request arrived.
// The request is then the retry that others wait for. If it waited for them in turn, none could succeed.
func (r *Refusal) Waive(arrived time.Time) bool {
	j := r.judge
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.retried[r.at.producer].Before(arrived) {
		return false
	}
	put(&j.refused, r.at, wait{sequence: r.sequence})
	return true
}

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
	refused map[place]wait
	// retried has the time of each producer's last real retry.
	retried map[producer]time.Time
}

type producer struct {
	id    int64
	epoch int16
}

type place struct {
	producer producer
	r        vtop.Range
}

func placeOf(r vtop.Range, b batch.Batch) place {
	return place{producer{b.ProducerID(), b.ProducerEpoch()}, r}
}

type wait struct {
	sequence int32
	until    time.Time
}

// Decide returns the verdict on b, or a *Refusal. stored is the twin's batch, or nil if it cannot be read any more.
// Decide may decompress both, so the caller must hold no lock.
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
	reused := again || j.differ(stored, b)
	j.mu.Lock()
	defer j.mu.Unlock()
	at := placeOf(r, b)
	switch w, known := j.refused[at]; {
	case !reused:
		put(&j.retried, at.producer, now)
		return ByNumbers, nil
	case !known || w.sequence != b.BaseSequence():
		put(&j.refused, at, wait{b.BaseSequence(), now.Add(Wait)})
	case !now.Before(w.until): // the entry stays, because the request may still fail in another range
		return Store, nil
	}
	return ByNumbers, j.Refuse(r, b, twin)
}

// Refuse returns a *Refusal. It takes no lock.
func (j *Judge) Refuse(r vtop.Range, b batch.Batch, twin Twin) error {
	return &Refusal{j, placeOf(r, b), b.BaseSequence(), twin.Base}
}

// put sets an entry. In a full map, it replaces a random one.
func put[K comparable, V wait | time.Time](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	if _, known := (*m)[key]; !known && len(*m) >= maxProducers {
		for random := range *m {
			delete(*m, random)
			break
		}
	}
	(*m)[key] = value
}
