package kafka

import (
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// rangeReader appends batches of one range to dst.
type rangeReader func(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error)

// plainGapVersion is the first version of Fetch whose clients move past a batch without records. sarama needs that
// form, because it moves only one offset for a batch whose records it has read.
const plainGapVersion = 12

// readPastGaps repeats a read of a compacted log until it has a record for the client, and leaves out the batches that
// have none. Several clients stall on such batches: kafka-go cannot parse two empty ones in a row, and kafkajs does not
// move past a response without records.
//
// If no record is left below visibleEnd, the result is one batch that ends there, so that the client's position
// still reaches the end.
func readPastGaps(version int16, spec vtop.FetchSpec, dst []byte, read rangeReader) (vtop.FetchResult, error) {
	for {
		result, err := read(spec, dst)
		if err != nil || len(result.Dst) <= len(dst) {
			return result, err
		}
		size, last := dropGaps(result.Dst[len(dst):], spec.Offset)
		if result.Dst = result.Dst[:len(dst)+size]; size > 0 {
			return result, nil
		}
		if end := visibleEnd(spec, result); end >= 0 && last.LastOffset()+1 >= end {
			if version >= plainGapVersion {
				last = emptyForClient(last)
			} else if last.Count() == 0 {
				return readFinalGap(spec, result, last, read)
			}
			result.Dst = append(result.Dst, last...)
			return result, nil
		}
		// The first read has checked the client's last epoch.
		spec.Offset, spec.LastFetchedEpoch, dst = last.LastOffset()+1, -1, result.Dst
	}
}

// readFinalGap completes the result of a read that found only batches without records, of which gap is the last.
// Imports and older releases leave such batches at the end of a range.
//
// kafka-go takes a response without any record for one that ends at offset 0, and reads the range again. So the result
// is the last batch that has records, stretched to the end of the gap. Clients skip its records, because they are below
// the offset that they asked for. If that batch cannot be stretched, the gap follows it. Only a range without any record
// returns the gap alone.
func readFinalGap(spec vtop.FetchSpec, result vtop.FetchResult, gap batch.Batch,
	read rangeReader) (vtop.FetchResult, error) {
	dst, base, last := result.Dst, gap.BaseOffset(), gap.LastOffset()
	gap = emptyForClient(gap) // a copy, because the reads overwrite the original
	room, mayExceed := spec.MaxBytes, spec.AtLeastOne
	spec.MaxBytes, spec.AtLeastOne, spec.LastFetchedEpoch = 1, true, -1
	for spec.Offset = base - 1; spec.Offset >= max(result.LogStart, 0); {
		before, err := read(spec, dst)
		if errors.Is(err, vtop.ErrOffsetOutOfRange) {
			break // the log start has just moved, but not past the client's offset
		}
		if err != nil || len(before.Dst) <= len(dst) {
			return before, err
		}
		b := batch.Batch(before.Dst[len(dst):])
		b = b[:b.Size()]
		if b.Count() == 0 {
			spec.Offset = b.BaseOffset() - 1
			continue
		}
		out := before.Dst[:len(dst)+len(b)]
		if last-b.BaseOffset() >= batch.MaxOffsets || b.IsTransactional() { // a marker is never stretched
			out = append(out, gap...)
		} else {
			b.Stamp(b.BaseOffset(), gap.Epoch()) // the client's position gets the epoch of the gap
			b.SetLastOffset(last)
		}
		if len(out)-len(dst) <= room || mayExceed {
			result.Dst = out
		}
		return result, nil
	}
	result.Dst = append(dst, gap...)
	return result, nil
}

// emptyForClient returns a batch without records that ends where b ends, and is not wide.
func emptyForClient(b batch.Batch) batch.Batch {
	return batch.Empty(max(b.BaseOffset(), b.LastOffset()+1-batch.MaxOffsets), b.LastOffset(), b.Epoch())
}

// dropGaps moves the batches with a record at or above from to the front, and returns their size. If that is 0, last
// is the last batch. The node has verified the batches.
func dropGaps(batches []byte, from vtop.Offset) (size int, last batch.Batch) {
	for pos := 0; pos < len(batches); pos += len(last) {
		last = batches[pos:]
		if last = last[:last.Size()]; !last.HasRecordFrom(from) {
			continue
		}
		if size < pos {
			copy(batches[size:], last)
		}
		size += len(last)
	}
	return size, last
}
