package records

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

const (
	// censusTime limits the search for keys before a write, and censusKeys the keys that it remembers unasked.
	censusTime = 5 * time.Second
	censusKeys = 200_000
	// sampleRecords is how many records show the partitioner of a topic.
	sampleRecords = 10_000
	// placeBytes is how much of a value a Place has.
	placeBytes = 256
)

// Place is the latest committed record of a key in one range.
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

// census says in which ranges of a topic some keys are.
type census struct {
	topic  string
	ranges int
	// asked has the keys that were asked for. places has those, and perhaps the others, by their hashes.
	asked  [][]byte
	places map[uint64][]Place
	// fits counts for each partitioner the sampled records that are in the range that it chooses.
	fits    map[partitioner.Name]int
	sampled int
	// cut says why the topic was not read to its end. full says that places lacks some of the others.
	cut  error
	full bool
}

var (
	errCensusTime   = errors.New("reading it takes longer than " + censusTime.String())
	errCensusDenied = errors.New("the login may not read it")
)

// takeCensus finds the asked keys. With others, it also finds each key outside of the range that Java's client chooses.
// It reads for at most censusTime, and never fails: a write must not depend on all ranges.
func (s *session) takeCensus(ctx context.Context, l layout, others bool, asked ...[]byte) *census {
	c := &census{topic: s.topic, ranges: len(l.leaders), asked: asked, places: map[uint64][]Place{},
		fits: map[partitioner.Name]int{}}
	if l.refuses(kmsg.ACLOperationRead) { // a request would be recorded as refused
		c.cut = errCensusDenied
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, censusTime)
	defer cancel()
	quiet := *s
	quiet.observer, quiet.advisor = Observer{}, nil
	topic := side{session: &quiet, layout: l}
	spans, err := topic.everything(ctx)
	if err == nil {
		err = topic.read(ctx, spans, false, func(_ *scan, r *Record) error {
			c.add(r, others)
			return ctx.Err()
		})
	}
	if c.cut = err; errors.Is(err, context.DeadlineExceeded) {
		c.cut = errCensusTime
	}
	return c
}

func (c *census) add(r *Record, others bool) {
	if r.Key == nil {
		return
	}
	if c.sampled < sampleRecords {
		c.sampled++
		for _, p := range partitioner.All {
			if p.Range(r.Key, c.ranges) == r.Partition {
				c.fits[p]++
			}
		}
	}
	switch {
	case c.isAsked(r.Key):
		c.put(r.Key, PlaceOf(r), true)
	case others && partitioner.Java.Range(r.Key, c.ranges) != r.Partition:
		c.put(r.Key, placeOf(r, 0), len(c.places) < censusKeys)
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

// usual returns the partitioner that explains nine of ten records, or else Java.
func (c *census) usual() partitioner.Name {
	best := partitioner.Java
	for _, p := range partitioner.All {
		if c.fits[p] > c.fits[best] && 10*c.fits[p] >= 9*c.sampled {
			best = p
		}
	}
	return best
}
