package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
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
