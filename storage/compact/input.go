package compact

import (
	"fmt"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/manifest"
)

// Input is a sealed segment with the offsets from Base to End, exclusive.
type Input struct {
	Base, End vtop.Offset
	Size      int64
	Data      io.ReaderAt
	// Spans is needed only if the segment has transactional records.
	Spans Spans
}

// Spans knows how the transactions of a segment have ended.
type Spans interface {
	// Aborted returns the aborted spans that overlap the segment, sorted by their first offsets. It fails if a span of the
	// segment is still open.
	Aborted() ([]vtop.AbortedSpan, error)
}

// Yield is called between batches, with the number of bytes that were read since the previous call. It may sleep to
// leave the disk and the processor to clients. An error stops the work and is returned. It may be nil.
type Yield func(bytes int) error

// Yield is called after this many bytes or records. Few compressed bytes can hold many records.
const (
	yieldBytes   = 256 << 10
	yieldRecords = 4096
)

// walk calls fn for each batch. It verifies checksums and offsets first, so that compaction never gives damaged data a
// new checksum (I9). Damage is reported as vtop.ErrDamaged.
func (in Input) walk(yield Yield, fn func(b batch.Batch, aborted bool) error) error {
	var bytes, records int
	outcomes := outcomes{spans: in.Spans}
	found, err := manifest.Walk(in.Data, in.Size, in.Base, func(pos int64, b batch.Batch) error {
		bytes, records = bytes+len(b), records+int(b.Count())
		if yield != nil && (bytes >= yieldBytes || records >= yieldRecords || pos+int64(len(b)) == in.Size) {
			if err := yield(bytes); err != nil {
				return err
			}
			bytes, records = 0, 0
		}
		aborted, err := outcomes.aborted(b)
		if err != nil {
			return err
		}
		return fn(b, aborted)
	})
	if err != nil {
		return fmt.Errorf("segment %d: %w", in.Base, err)
	}
	if found.End != in.End {
		return fmt.Errorf("segment %d: %w: it ends at offset %d, want %d", in.Base, vtop.ErrDamaged, found.End, in.End)
	}
	return nil
}

// outcomes finds the batches of one segment that belong to an aborted transaction.
type outcomes struct {
	spans Spans
	// ahead has the spans that begin after the last batch.
	ahead []vtop.AbortedSpan
	// until has the marker of each producer's latest aborted span that has begun. It is nil until ahead is loaded.
	until map[int64]vtop.Offset
}

// aborted reports whether a batch has records of an aborted transaction. Call it in the order of the log.
func (o *outcomes) aborted(b batch.Batch) (_ bool, err error) {
	if !b.IsTransactional() || b.IsControl() {
		return false, nil
	}
	if o.spans == nil {
		return false, fmt.Errorf("the batch at offset %d is transactional, but its outcome is unknown", b.BaseOffset())
	}
	if o.until == nil {
		if o.ahead, err = o.spans.Aborted(); err != nil {
			return false, err
		}
		o.until = map[int64]vtop.Offset{}
	}
	for ; len(o.ahead) > 0 && o.ahead[0].First <= b.BaseOffset(); o.ahead = o.ahead[1:] {
		o.until[o.ahead[0].ProducerID] = o.ahead[0].Marker
	}
	return b.BaseOffset() < o.until[b.ProducerID()], nil
}
