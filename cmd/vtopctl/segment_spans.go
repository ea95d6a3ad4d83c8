package main

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/display"
)

// exportFile is one argument of an export.
type exportFile struct {
	path string
	// rng is the same for all files of a range, and empty if the range is unknown.
	rng string
	// salvaged is true if a node has set the file aside from its write journal.
	salvaged bool
	// The file has the offsets [first, end), and its node had synced those below durable. They are set when it is printed.
	first, end, durable vtop.Offset
}

// identifyFiles finds the range of each file. If all salvaged files have one range, it assumes that for unknown files.
func identifyFiles(view segmentView, paths []string) (files []exportFile) {
	var salvaged []string
	for _, path := range paths {
		f := exportFile{path: path, salvaged: view.IsSalvaged(path)}
		if r, ok := view.RangeOf(path); ok {
			f.rng = display.RangeName(r.Topic.String(), r.Index)
		} else if topic, index := rangeOfFile(path); topic != unknownTopic {
			f.rng = display.RangeName(topic, index)
		}
		if files = append(files, f); f.salvaged {
			salvaged = append(salvaged, f.rng)
		}
	}
	if len(slices.Compact(salvaged)) == 1 {
		for i := range files {
			files[i].rng = cmp.Or(files[i].rng, salvaged[0])
		}
	}
	return files
}

// checkSpans compares the printed files of each range. A gap between two segments is the user's choice. repeating are
// the files whose offsets may have been printed from another file too.
func checkSpans(files []exportFile) (missing []error, repeating []string) {
	anySalvaged := slices.ContainsFunc(files, func(f exportFile) bool { return f.salvaged })
	files = slices.SortedStableFunc(slices.Values(files), func(a, b exportFile) int {
		return cmp.Or(cmp.Compare(a.rng, b.rng), cmp.Compare(a.first, b.first))
	})
	var end, segmentsEnd, durable vtop.Offset
	need := func(f exportFile, offset vtop.Offset) {
		if end < offset {
			missing = append(missing, exitf(exitRefused, "%s: %s; all other records were printed", f.path,
				missingOffsets(end, offset)))
		}
	}
	for i, f := range files {
		if i == 0 || f.rng != files[i-1].rng {
			end, segmentsEnd, durable = f.first, f.first, 0
		}
		if f.salvaged {
			need(f, f.first)
		} else {
			if f.rng != "" && f.first < segmentsEnd || f.rng == "" && anySalvaged {
				repeating = append(repeating, f.path)
			}
			segmentsEnd = max(segmentsEnd, f.end)
		}
		end, durable = max(end, f.end), max(durable, f.durable)
		if i == len(files)-1 || f.rng != files[i+1].rng {
			need(f, durable)
		}
	}
	return missing, repeating
}

func missingOffsets(from, end vtop.Offset) string {
	return fmt.Sprintf("offsets %d to %d are missing, although the node had them", from, end-1)
}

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
