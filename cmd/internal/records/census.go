package records

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

const (
	// censusTime limits the search for keys before a write, and censusKeys the keys that it remembers unasked.
	censusTime = 5 * time.Second
	censusKeys = 200_000
	// sampleRecords is how many records show the partitioner of a topic.
	sampleRecords = 10_000
	// regularRecords is how many records in Java's ranges, without one elsewhere, end a search that may end early.
	regularRecords = 50_000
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
	// brief ends the census after regularRecords.
	brief bool
}

// census says in which ranges of a topic some keys are.
type census struct {
	inquiry
	topic  string
	ranges int
	// places has the keys by their hashes.
	places map[uint64][]Place
	// Of the sampled records, binary have a key that is not text, and fits are in the range that a partitioner chooses.
	// explains counts the latter where Java's client chooses another.
	sampled, binary int
	fits, explains  map[partitioner.Name]int
	// read counts all records, and irregular says that one of them is outside of Java's range.
	read      int
	irregular bool
	// cut says why the topic was not read to its end. full says that places lacks some of the others.
	cut  error
	full bool
}

var (
	errCensusTime   = errors.New("reading it takes longer than " + censusTime.String())
	errCensusDenied = errors.New("the login may not read it")
)

func newCensus(topic string, ranges int, q inquiry) *census {
	return &census{inquiry: q, topic: topic, ranges: ranges, places: map[uint64][]Place{},
		fits: map[partitioner.Name]int{}, explains: map[partitioner.Name]int{}}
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
	var reading sync.WaitGroup
	for _, ranges := range byLeader {
		reading.Go(func() {
			err := s.readKeys(ctx, l, ranges, func(r *Record) error {
				mu.Lock()
				defer mu.Unlock()
				if c.add(r); c.brief && !c.irregular && c.read >= regularRecords {
					return errEnough
				}
				return ctx.Err()
			})
			mu.Lock()
			defer mu.Unlock()
			if errors.Is(err, context.DeadlineExceeded) || err != nil && ctx.Err() != nil {
				c.cut = errCensusTime
			} else if err != nil && !errors.Is(err, errEnough) {
				c.cut = err
			}
		})
	}
	reading.Wait()
	return c
}

// readKeys visits the committed records of some ranges, and then those that an open transaction holds back. Among the
// latter, it assumes that each transaction commits its values and aborts its tombstones.
func (s *session) readKeys(ctx context.Context, l layout, ranges []int32, visit func(*Record) error) error {
	quiet := *s
	quiet.observer, quiet.advisor = Observer{}, nil
	spans, err := quiet.spans(ctx, ranges, &Query{Committed: true})
	for _, committed := range []bool{true, false} {
		if err != nil {
			break
		}
		sc := quiet.newScan(l, func(r *Record) error {
			if !committed && r.Value == nil && r.Attrs.IsTransactional() {
				return nil
			}
			return visit(r)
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

func (c *census) add(r *Record) {
	if r.Key == nil {
		return
	}
	regular := partitioner.Java.Range(r.Key, c.ranges) == r.Partition
	if c.read, c.irregular = c.read+1, c.irregular || !regular; c.sampled < sampleRecords {
		c.sample(r, regular)
	}
	switch {
	case c.isAsked(r.Key):
		c.put(r.Key, PlaceOf(r), true)
	case c.others && !regular:
		c.put(r.Key, placeOf(r, 0), len(c.places) < censusKeys)
	}
}

func (c *census) sample(r *Record, regular bool) {
	if c.sampled++; !utf8.Valid(r.Key) || bytes.IndexByte(r.Key, 0) >= 0 {
		c.binary++
	}
	for _, p := range partitioner.All {
		if p.Range(r.Key, c.ranges) != r.Partition {
			continue
		}
		if c.fits[p]++; !regular {
			c.explains[p]++
		}
	}
}

func (c *census) isAsked(key []byte) bool {
	return slices.ContainsFunc(c.asked, func(asked []byte) bool { return asked != nil && bytes.Equal(asked, key) })
}

func (c *census) put(key []byte, p Place, room bool) {
	hash := maphash.Bytes(digestSeed, key)
	places := c.places[hash]
	if i := slices.IndexFunc(places, func(old Place) bool { return old.Range == p.Range }); i >= 0 {
		places[i] = p
	} else if room {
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

// foreign returns the partitioner that explains two thirds of the records outside of Java's ranges, or else Java.
func (c *census) foreign() partitioner.Name {
	best, irregular := partitioner.Java, c.sampled-c.fits[partitioner.Java]
	for _, p := range partitioner.All {
		if c.explains[p] > c.explains[best] && 3*c.explains[p] >= 2*irregular {
			best = p
		}
	}
	return best
}

// usual returns the partitioner that explains nine of ten records, and more than Java's does. Otherwise it is Java.
func (c *census) usual() partitioner.Name {
	if p := c.foreign(); c.fits[p] > c.fits[partitioner.Java] && 10*c.fits[p] >= 9*c.sampled {
		return p
	}
	return partitioner.Java
}
