package kafka

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// readPastGaps repeats a read of a compacted log until it has a record for the client, and leaves out the batches that
// have none. Several clients stall on such batches: kafka-go cannot parse two empty ones in a row, and kafkajs does not
// move past a response without records.
//
// If no record is left below the high watermark, the result is the last batch, so that the client's position still
// reaches the end.
func readPastGaps(spec vtop.FetchSpec, dst []byte,
	read func(vtop.FetchSpec, []byte) (vtop.FetchResult, error)) (vtop.FetchResult, error) {
	for {
		result, err := read(spec, dst)
		if err != nil || len(result.Dst) <= len(dst) {
			return result, err
		}
		size, last := dropGaps(result.Dst[len(dst):], spec.Offset)
		if result.Dst = result.Dst[:len(dst)+size]; size > 0 {
			return result, nil
		}
		if result.HighWatermark >= 0 && last.LastOffset()+1 >= result.HighWatermark {
			result.Dst = append(result.Dst, last...)
			return result, nil
		}
		// The first read has checked the client's last epoch.
		spec.Offset, spec.LastFetchedEpoch, dst = last.LastOffset()+1, -1, result.Dst
	}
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
