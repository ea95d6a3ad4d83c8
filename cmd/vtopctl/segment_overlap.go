package main

import (
	"hash/maphash"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/storage"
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
func findOverlap(files *storage.ReplayedView, paths []string) overlap {
	versions := map[string]map[vtop.Offset][]uint64{} // the hashes of the batches so far, by range
	var name string
	for _, path := range paths {
		if !files.IsSalvaged(path) || !isRegular(path) {
			continue
		}
		if name = display.RangeName(rangeOfFile(path)); versions[name] == nil {
			versions[name] = map[vtop.Offset][]uint64{}
		}
		_ = eachBatch(files, path, func(b batch.Batch, _ int) error { // the export reports errors
			versions[name][b.BaseOffset()] = nil
			return nil
		})
	}
	if len(versions) == 1 { // a moved directory may have lost its name
		versions[display.RangeName(unknownTopic, 0)] = versions[name]
	}
	o, seed := overlap{repeated: map[batchPlace]bool{}}, maphash.MakeSeed()
	for i, path := range paths {
		offsets := versions[display.RangeName(rangeOfFile(path))]
		if offsets == nil || !isRegular(path) {
			continue
		}
		_ = eachBatch(files, path, func(b batch.Batch, at int) error {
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
