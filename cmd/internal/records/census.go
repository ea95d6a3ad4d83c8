package records

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// censusTime limits the search for keys before a write, and censusKeys the keys that it remembers unasked.
	censusTime = 5 * time.Second
	censusKeys = 200_000
	// briefTime replaces censusTime for one value, as long as all records are in Java's ranges. Scripts write many.
	briefTime = time.Second
	// placeBytes is how much of a value a Place has.
	placeBytes = 256
)

// Place is the latest record of a key in one range.
type Place struct {
	Range  int32
	Offset int64
	// Value is the start of Size bytes, and nil for a tombstone.
	Value []byte
	Size  int
	// Doubtful marks a record of a transaction that is open, or may be aborted.
	Doubtful bool
	// certain says that the key has a value in the range, however such transactions end.
	certain bool
}

// PlaceOf keeps none of the record's memory.
func PlaceOf(r *Record) Place { return placeOf(r, placeBytes) }

func placeOf(r *Record, limit int) Place {
	p := Place{Range: r.Partition, Offset: r.Offset, Size: len(r.Value)}
	if r.Value != nil {
		p.Value = append([]byte{}, r.Value[:min(len(r.Value), limit)]...)
	}
	return p
}

// inquiry says what a census looks for.
type inquiry struct {
	// asked has keys to find wherever they are. A nil one stands for none.
	asked [][]byte
	// others adds each key outside of the range that Java's client chooses.
	others bool
	// brief allows briefTime.
	brief bool
}

// census says in which ranges of a topic some keys are.
type census struct {
	inquiry
	topic string
	// places has the keys by their hashes.
	places map[uint64][]Place
	sample
	// cut says why the topic was not read to its end. full says that places lacks some of the others.
	cut  error
	full bool
}

var (
	errCensusTime   = errors.New("reading it takes too long")
	errCensusDenied = errors.New("the login may not read it")
)

func newCensus(topic string, ranges int, q inquiry) *census {
	return &census{inquiry: q, topic: topic, places: map[uint64][]Place{}, sample: newSample(ranges)}
}

// takeCensus reads for at most censusTime, and never fails: a write must not depend on all ranges. Each leader is read
// on its own, so that one that hangs hides only its own ranges.
func (s *session) takeCensus(ctx context.Context, l layout, q inquiry) *census {
	c := newCensus(s.topic, len(l.leaders), q)
	if l.refuses(kmsg.ACLOperationRead) { // a request would be recorded as refused
		c.cut = errCensusDenied
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, censusTime)
	defer cancel()
	byLeader := map[int32][]int32{}
	for index, leader := range l.leaders {
		byLeader[leader] = append(byLeader[leader], int32(index))
	}
	var mu sync.Mutex
	defer time.AfterFunc(briefTime, func() {
		mu.Lock()
		defer mu.Unlock()
		if q.brief && c.sampled > 0 && c.irregular == 0 {
			cancel()
		}
	}).Stop()
	var reading sync.WaitGroup
	for _, ranges := range byLeader {
		reading.Go(func() {
			err := s.readKeys(ctx, l, ranges, func(r *Record, doubtful bool) error {
				mu.Lock()
				defer mu.Unlock()
				c.add(r, doubtful)
				return ctx.Err()
			})
			mu.Lock()
			defer mu.Unlock()
			if err != nil && ctx.Err() != nil {
				c.cut = errCensusTime
			} else if err != nil {
				c.cut = err
			}
		})
	}
	reading.Wait()
	return c
}

// readKeys visits the committed records of some ranges, and then those that an open transaction holds back. The
// outcomes of transactions among the latter are unknown: their values are doubtful, and their tombstones are left out.
func (s *session) readKeys(ctx context.Context, l layout, ranges []int32,
	visit func(r *Record, doubtful bool) error) error {
	quiet := *s
	quiet.observer, quiet.advisor = Observer{}, nil
	spans, err := quiet.spans(ctx, ranges, &Query{Committed: true})
	for _, committed := range []bool{true, false} {
		if err != nil {
			break
		}
		sc := quiet.newScan(l, func(r *Record) error {
			if doubtful := !committed && r.Attrs.IsTransactional(); !doubtful || r.Value != nil {
				return visit(r, doubtful)
			}
			return nil
		}, quiet.observer.note)
		sc.onlyCommitted = committed
		sc.add(spans...)
		err = sc.run(ctx, func() (bool, error) { return false, nil })
		for i := range spans {
			spans[i].next, spans[i].stop = spans[i].stable, spans[i].end
		}
	}
	return err
}

func (c *census) add(r *Record, doubtful bool) {
	if r.Key == nil {
		return
	}
	var p Place
	switch regular := c.count(r.Key, r.Partition); {
	case c.isAsked(r.Key):
		p = PlaceOf(r)
	case c.others && !regular:
		p = placeOf(r, 0)
	default:
		return
	}
	p.Doubtful, p.certain = doubtful, !doubtful && r.Value != nil
	c.put(r.Key, p)
}

func (c *census) isAsked(key []byte) bool {
	return slices.ContainsFunc(c.asked, func(asked []byte) bool { return asked != nil && bytes.Equal(asked, key) })
}

func (c *census) put(key []byte, p Place) {
	hash := maphash.Bytes(digestSeed, key)
	places := c.places[hash]
	if i := slices.IndexFunc(places, func(old Place) bool { return old.Range == p.Range }); i >= 0 {
		p.certain = p.certain || p.Doubtful && places[i].certain
		places[i] = p
	} else if len(c.places) < censusKeys || c.isAsked(key) {
		c.places[hash] = append(places, p)
	} else {
		c.full = true
	}
}

// placesOf returns the latest record of a key in each range that has one.
func (c *census) placesOf(key []byte) []Place { return c.places[maphash.Bytes(digestSeed, key)] }

// hasValue reports whether a key has a value in any range.
func (c *census) hasValue(key []byte) bool {
	return slices.ContainsFunc(c.placesOf(key), func(p Place) bool { return p.Value != nil })
}
