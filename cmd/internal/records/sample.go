package records

import (
	"bytes"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

// sampleRecords limits the records, and the irregular ones, that a sample looks at.
const sampleRecords = 10_000

// sample finds out how the producers of a topic choose ranges. A record is regular if it is in the range that Java's
// client chooses now.
type sample struct {
	ranges int
	// Of the sampled records, binary have a key that is not text, and fits are in the range that a partitioner chooses.
	sampled, binary int
	fits            map[partitioner.Name]int
	// explains is like fits, for the irregular records.
	irregular int
	explains  map[partitioner.Name]int
	// earlier has each smaller number of ranges with which all irregular records would be regular.
	earlier []int
}

func newSample(ranges int) sample {
	s := sample{ranges: ranges, fits: map[partitioner.Name]int{}, explains: map[partitioner.Name]int{}}
	for n := 1; n < ranges; n++ {
		s.earlier = append(s.earlier, n)
	}
	return s
}

// count adds a record, and reports whether it is regular.
func (s *sample) count(key []byte, index int32) (regular bool) {
	tally := func(counts map[partitioner.Name]int) {
		for _, p := range partitioner.All {
			if p.Range(key, s.ranges) == index {
				counts[p]++
			}
		}
	}
	if s.sampled < sampleRecords {
		if s.sampled++; !utf8.Valid(key) || bytes.IndexByte(key, 0) >= 0 {
			s.binary++
		}
		tally(s.fits)
	}
	if regular = partitioner.Java.Range(key, s.ranges) == index; !regular && s.irregular < sampleRecords {
		s.irregular++
		tally(s.explains)
		s.earlier = slices.DeleteFunc(s.earlier, func(n int) bool { return partitioner.Java.Range(key, n) != index })
	}
	return regular
}

// usual returns the partitioner of nine in ten records, if that is unlikely to be chance. Otherwise it is Java.
func (s *sample) usual() partitioner.Name {
	const odds = 1000
	for _, p := range partitioner.All {
		if n := s.fits[p]; n > s.fits[partitioner.Java] && 10*n >= 9*s.sampled &&
			math.Pow(float64(s.ranges), float64(n)) >= odds {
			return p
		}
	}
	return partitioner.Java
}

// foreign returns the partitioner that explains two thirds of the irregular records, or else Java.
func (s *sample) foreign() partitioner.Name {
	best := s.usual()
	for _, p := range partitioner.All {
		if s.explains[p] > s.explains[best] && 3*s.explains[p] >= 2*s.irregular {
			best = p
		}
	}
	return best
}

// mayHaveGrown reports whether added ranges can explain that a key is in some ranges. One earlier number of ranges for
// all records is good evidence. Without it, the topic may have grown in steps, unless another client explains it.
func (s *sample) mayHaveGrown(key []byte, ranges []int32) bool {
	if s.usual() != partitioner.Java {
		return false
	} else if len(s.earlier) > 0 {
		return true
	} else if p := s.foreign(); p != partitioner.Java && slices.Contains(ranges, p.Range(key, s.ranges)) {
		return false
	}
	left := slices.Clone(ranges)
	for n := 1; n < s.ranges && len(left) > 0; n++ {
		chosen := partitioner.Java.Range(key, n)
		left = slices.DeleteFunc(left, func(index int32) bool { return index == chosen })
	}
	return len(left) == 0
}
