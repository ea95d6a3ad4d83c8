package replica

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/storage"
)

// An offset is empty if it holds nothing for a reader: a marker, an aborted record, or a record that compaction has
// removed. A group loses nothing when such an offset is deleted. What is not on the disk, or cannot be read,
// counts as a record (I12).

const (
	emptyReadBytes = 64 << 10
	// A deletion must not wait until all its data is read (I13). The count ends after maxRecordBytes of records, where
	// the loss is certain and only its size is open, or after maxScanBytes of anything.
	maxRecordBytes = 1 << 20
	maxScanBytes   = 256 << 20
)

// EmptyOffsets counts the empty offsets between the committed offset of each group and end, in a range that this node
// leads. It returns nil if it finds none.
func (e *Engine) EmptyOffsets(ctx context.Context, r vtop.Range, end vtop.Offset) *fsm.EmptyOffsets {
	ld, err := e.serving(r, vtop.AnyEpoch)
	if err != nil {
		return nil
	}
	var positions []vtop.Offset
	start := ld.log.Start()
	for _, o := range e.machine.State().OffsetsOn(r) {
		if from := max(o.Offset, start); o.Offset >= 0 && from < end {
			positions = append(positions, from)
		}
	}
	for p := range e.machine.State().Shares().On(r) {
		if from := max(p.End(), start); from < end {
			positions = append(positions, from)
		}
	}
	return countEmpty(ctx, ld.log, positions, end)
}

// countEmpty begins with the highest position, because the group there is the likeliest to have lost nothing.
func countEmpty(ctx context.Context, log *storage.Log, positions []vtop.Offset, end vtop.Offset) *fsm.EmptyOffsets {
	slices.Sort(positions)
	var counts []fsm.EmptyCount
	scan := emptyScan{log: log}
	for _, from := range slices.Backward(slices.Compact(positions)) {
		before := scan.empty
		for at := from; at < end && ctx.Err() == nil && scan.recordBytes < maxRecordBytes && scan.bytes < maxScanBytes; {
			next, _, err := scan.read(at, end)
			if err != nil || next == at {
				break
			}
			at = next
		}
		if end = from; scan.empty > before && len(counts) < limits.EmptyCounts {
			counts = append(counts, fsm.EmptyCount{From: from, Count: scan.empty})
		}
	}
	if len(counts) == 0 {
		return nil
	}
	slices.Reverse(counts)
	return &fsm.EmptyOffsets{Counts: counts}
}

// NextRecord returns the first offset from `from` on that is not empty, in a range that this node leads. found is false
// if the search has reached the last stable offset, or ctx has ended; a later call may continue at next.
func (e *Engine) NextRecord(ctx context.Context, r vtop.Range, from vtop.Offset) (next vtop.Offset, found bool) {
	ld, err := e.serving(r, vtop.AnyEpoch)
	if err != nil {
		return from, false
	}
	scan, end := emptyScan{log: ld.log}, min(ld.highWatermark(), ld.log.Stable())
	for from = max(from, ld.visibleStart()); from < end && ctx.Err() == nil; {
		next, first, err := scan.read(from, end)
		if err != nil || first < next || next == from {
			return first, true
		}
		from = next
	}
	return from, false
}

// emptyScan adds up what its reads have found.
type emptyScan struct {
	log                *storage.Log
	buf                []byte
	empty              int64
	bytes, recordBytes int
}

// read examines the offsets from `from` to before next, which is at most end. first is the first one that has a record,
// or else next. After an error, both are from.
func (s *emptyScan) read(from, end vtop.Offset) (next, first vtop.Offset, err error) {
	if s.buf, next, _, err = s.log.Read(from, emptyReadBytes, s.log.Stable(), s.buf); err != nil {
		return from, from, err
	}
	aborted, err := s.log.Aborted(s.buf)
	if err != nil {
		return from, from, err
	}
	next = min(next, end)
	first, s.empty, s.bytes = next, s.empty+int64(next-from), s.bytes+len(s.buf)
	for b := range batch.All(s.buf) { // Read has verified them
		if b.BaseOffset() >= next || b.IsControl() || isAborted(b, aborted) {
			continue
		}
		if count, at := recordsBetween(b, max(from, b.BaseOffset()), min(next, b.LastOffset()+1)); count > 0 {
			first, s.empty, s.recordBytes = min(first, at), s.empty-count, s.recordBytes+len(b)
		}
	}
	return next, first, nil
}

func isAborted(b batch.Batch, aborted []vtop.AbortedSpan) bool {
	return b.IsTransactional() && slices.ContainsFunc(aborted, func(a vtop.AbortedSpan) bool {
		return a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Marker
	})
}

// recordsBetween counts the records in a part of a batch, and returns the offset of the first one. It decodes only a
// batch in which compaction has left gaps.
func recordsBetween(b batch.Batch, from, end vtop.Offset) (count int64, first vtop.Offset) {
	first = end
	visit := func(r batch.Record) error {
		if r.Offset >= from && r.Offset < end {
			count, first = count+1, min(first, r.Offset)
		}
		return nil
	}
	if b.Count() > b.LastOffsetDelta() || b.Records(batch.MaxPlainBytes, visit) != nil {
		return int64(end - from), from
	}
	return count, first
}
