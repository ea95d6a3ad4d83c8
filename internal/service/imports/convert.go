package imports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/aborted"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/topicconfig"
)

const (
	// maxGap limits the offsets without records between two batches. It is far above the end of any gap of package gap.
	maxGap = 1 << 61
	// maxNarrow limits the offsets that ordinary batches cover, which takes 8 MB (I13). More need a wide batch.
	maxNarrow = 1 << 48
)

// Run is a part of a source's log in the form that vtop stores. It looks as after compaction: it has only committed
// records, and nothing of their producers.
type Run struct {
	// Batches cover every offset from the position up to End.
	Batches []batch.Batch
	End     vtop.Offset
	// Epoch is the source's last leader epoch below End, or -1.
	Epoch int32
	// Compacted says that the source had removed records between these offsets.
	Compacted bool
	// Converted says that some of them had a format from before Kafka 0.11.
	Converted bool

	// Gaps has the long stretches without records, which are likely to be gaps of the source.
	Gaps gap.List

	// covered is the end of Batches.
	covered vtop.Offset
}

// Gap returns a run without records.
func Gap(from, end vtop.Offset) (Run, error) {
	r := Run{End: end, Epoch: -1, covered: from}
	if end-from > maxGap {
		return Run{}, fmt.Errorf("%w: %d offsets have no records, at most %d", vtop.ErrUnsupportedBatch, end-from, maxGap)
	}
	r.cover(end)
	return r, nil
}

// Convert returns the run from a position on, given the response to a read_committed fetch there. It changes the
// response's bytes, and shares them. Only a complete batch moves the end, because nothing else proves that the offsets
// before it have no records.
//
// After an error, the run has all that precedes the bad batch.
func Convert(ctx context.Context, position vtop.Offset, p *kmsg.FetchResponseTopicPartition) (r Run, err error) {
	r = Run{End: position, Epoch: -1, covered: position}
	filter := aborted.NewFilter(p.AbortedTransactions)
	for rest := p.RecordBatches; len(rest) > 0 && err == nil; {
		b, after, converted, bad := batch.ParseAnyFormat(rest)
		if errors.Is(bad, batch.ErrTruncated) { // a response may end inside a batch
			break
		}
		if rest, err = after, bad; err == nil {
			err = checkFrame(b, r.End, vtop.Offset(p.HighWatermark))
		}
		if r.Converted = r.Converted || converted; err == nil {
			err = r.add(ctx, b, filter.Covers(b))
		}
	}
	r.cover(r.End)
	return r, err
}

// checkFrame checks what all batches need. batch.CheckStored would refuse some of Kafka's markers. The CRC does not
// cover the offset, and a damaged one would become a gap. The source's end, high, can be -1 or older
// than the batches.
func checkFrame(b batch.Batch, position, high vtop.Offset) error {
	switch base := b.BaseOffset(); {
	case b.ComputeCRC() != b.CRC():
		return fmt.Errorf("%w: its CRC32C is %08x, but the header has %08x", vtop.ErrCorruptBatch, b.ComputeCRC(), b.CRC())
	case base < 0 || high >= 0 && base >= high && base > position || base-position > maxGap || b.LastOffsetDelta() < 0:
		return fmt.Errorf("%w: it has the offsets %d to %d, in a log that ends at %d", vtop.ErrCorruptBatch, base,
			b.LastOffset(), high)
	}
	return nil
}

func (r *Run) add(ctx context.Context, b batch.Batch, isAborted bool) error {
	if b.LastOffset() < r.End {
		return nil
	}
	if !isAborted && !b.IsControl() && b.Count() != 0 {
		stored, err := storedForm(ctx, b, r.End)
		if err != nil {
			return err
		}
		if stored != nil {
			r.cover(stored.BaseOffset())
			r.Batches, r.covered = append(r.Batches, stored), stored.LastOffset()+1
		}
	}
	r.Compacted = r.Compacted || b.BaseOffset() > r.End || b.Count() <= b.LastOffsetDelta()
	r.End, r.Epoch = b.LastOffset()+1, max(r.Epoch, int32(b.Epoch()))
	return nil
}

// storedForm returns the records from an offset on, or nil if the batch has none. No setting of the topic applies,
// because the source has accepted the batch.
func storedForm(ctx context.Context, b batch.Batch, from vtop.Offset) (batch.Batch, error) {
	b.ClearProducer()
	if err := b.CheckStored(); err != nil {
		return nil, err
	}
	b, sum, _, err := b.Normalize(ctx, nil)
	if err != nil {
		return nil, err
	}
	if latest := max(sum.MaxTimestamp, -1); latest != b.MaxTimestamp() && !b.HasAppendTime() {
		b.SetMaxTimestamp(latest) // the time index relies on it
	}
	if b.BaseOffset() < from {
		b, err = cut(b, from)
	}
	if len(b) > topicconfig.MaxBatchBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, at most %d", vtop.ErrBatchTooLarge, len(b), topicconfig.MaxBatchBytes)
	}
	return b, err
}

// cut removes the offsets below from.
func cut(b batch.Batch, from vtop.Offset) (batch.Batch, error) {
	var editor batch.Editor
	if err := editor.Open(b); err != nil {
		return nil, err
	}
	rest := editor.Filter(from, func(e batch.Entry) bool { return e.Offset >= from })
	if rest != nil && rest.BaseOffset() != from {
		return nil, fmt.Errorf("%w: it begins at offset %d, and is too large to split", vtop.ErrBatchTooLarge,
			b.BaseOffset())
	}
	return rest, nil
}

// AddGaps lists the short stretches without records too, if they have a gap of the source. Two losses in quick
// succession leave such a gap.
func (r *Run) AddGaps(source gap.List) {
	all := slices.Clone(r.Gaps)
	for _, b := range r.Batches {
		from, end := b.BaseOffset(), b.LastOffset()+1
		if b.Count() == 0 && source.Skipped(from, end) > 0 && r.Gaps.Skipped(from, end) == 0 {
			all = append(all, gap.Gap{From: from, To: end})
		}
	}
	slices.SortFunc(all, func(a, b gap.Gap) int { return cmp.Compare(a.From, b.From) })
	r.Gaps = nil
	for _, g := range all {
		r.Gaps = r.Gaps.With(g)
	}
}

// cover adds batches without records up to end.
func (r *Run) cover(end vtop.Offset) {
	if end-r.covered >= gap.Fallback {
		r.Gaps = r.Gaps.With(gap.Gap{From: r.covered, To: end})
	}
	for r.covered < end {
		next := end
		if end-r.covered <= maxNarrow {
			next = min(end, r.covered+batch.MaxOffsets)
		}
		r.Batches, r.covered = append(r.Batches, batch.Empty(r.covered, next-1, vtop.NoEpoch)), next
	}
}
