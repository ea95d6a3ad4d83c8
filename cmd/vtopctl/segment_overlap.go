package main

import (
	"hash/maphash"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// overlap describes the batches that are in several files of an export. A node that sets aside records from its write
// journal cannot know which of them a missing segment already has.
type overlap struct {
	// repeated are the exact copies of earlier batches.
	repeated map[batchPlace]bool
	// conflicts counts the offsets at which different batches begin.
	conflicts int64
}

// findOverlap compares only the offsets that were set aside, so the size of the journal limits its memory.
func findOverlap(source batchSource, files []exportFile) overlap {
	versions := map[string]map[vtop.Offset][]uint64{} // the hashes of the batches so far, by range
	for _, f := range files {
		if !f.salvaged || !isRegular(f.path) {
			continue
		}
		if versions[f.rng] == nil {
			versions[f.rng] = map[vtop.Offset][]uint64{}
		}
		_, _ = source.each(f.path, func(b batch.Batch, _ int) error { // the export reports errors
			versions[f.rng][b.BaseOffset()] = nil
			return nil
		})
	}
	o, seed := overlap{repeated: map[batchPlace]bool{}}, maphash.MakeSeed()
	for i, f := range files {
		offsets := versions[f.rng]
		if offsets == nil || !isRegular(f.path) {
			continue
		}
		_, _ = source.each(f.path, func(b batch.Batch, at int) error {
			if seen, ok := offsets[b.BaseOffset()]; ok {
				offsets[b.BaseOffset()] = o.note(batchPlace{i, at}, maphash.Bytes(seed, b), seen)
			}
			return nil
		})
	}
	return o
}

// note compares a batch with those that were seen at its offset, and returns all of them.
func (o *overlap) note(place batchPlace, hash uint64, seen []uint64) []uint64 {
	if slices.Contains(seen, hash) {
		o.repeated[place] = true
		return seen
	}
	if len(seen) == 1 {
		o.conflicts++
	}
	return append(seen, hash)
}
