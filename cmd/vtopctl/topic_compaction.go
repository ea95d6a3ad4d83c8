package main

import (
	"fmt"
	"io"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func drawCompaction(w io.Writer, ranges []adminapi.Compaction) {
	size := func(n int64) string { return humanize.IBytes(uint64(n)) }
	table(w, "RANGE UP-TO-OFFSET COMPACTED DIRTY SAVED NEXT-PASS", ranges, func(c adminapi.Compaction) row {
		return row{c.Range, c.CompactedTo, size(c.CompactedBytes), size(c.DirtyBytes), size(c.SavedBytes), nextPass(c)}
	})
}

func nextPass(c adminapi.Compaction) string {
	switch {
	case c.Due:
		return fmt.Sprintf("now (%s)", c.Reason)
	case c.NextPass != nil:
		return fmt.Sprintf("%s (%s)", moment(*c.NextPass), c.Reason)
	}
	return "when more data is sealed"
}
