package archive

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

// Ending is the last segment of a restored range. After it, no transaction is open and no producer is known. The log
// must forget its producers: their ids may belong to other clients now, or to the same clients with other sequences,
// whose first batches would be dropped as duplicates.
type Ending struct {
	Manifest *manifest.Manifest
	// Markers are the bytes of a new segment that follows the last object. If no transaction was open, they are nil, and
	// Manifest replaces that of the last object.
	Markers []byte
}

// Ending returns the ending of a range whose last object has the given manifest. at is the time of the point. It is a
// pure function, so all replicas get the same root.
func (r *Range) Ending(last *manifest.Manifest, at int64, limits producers.Limits) (Ending, error) {
	state, aborts, err := producers.DecodeWith(limits, last.Producers)
	if err != nil {
		return Ending{}, fmt.Errorf("%w: producer state at offset %d: %w", vtop.ErrDamaged, last.End, err)
	}
	open := state.OpenSpans()
	if len(open) == 0 {
		return Ending{Manifest: last.Compacted(last.Generation, producers.New(limits).EncodeWith(aborts))}, nil
	}
	var out Ending
	epoch, _ := r.Epochs.At(last.End)
	aborts = nil
	for i, span := range open {
		b := r.markerOf(span, state).Batch(at)
		b.Stamp(last.End+vtop.Offset(i), epoch)
		if abort, aborted := state.Apply(b); aborted {
			aborts = append(aborts, abort)
		}
		out.Markers = append(out.Markers, b...)
	}
	out.Manifest, err = manifest.ComputeIndexed(bytes.NewReader(out.Markers), int64(len(out.Markers)), last.End,
		producers.New(limits).EncodeWith(aborts))
	return out, err
}

// markerOf ends an open span as the point's metadata has decided. An undecided transaction is aborted.
func (r *Range) markerOf(span producers.Info, state *producers.Table) batch.Marker {
	for _, due := range r.Due {
		if m := MarkerOf(due); due.ProducerID == span.ID && !state.HasMarker(m) {
			return m
		}
	}
	return batch.Marker{ProducerID: span.ID, ProducerEpoch: span.Epoch, Number: span.MarkerNumber}
}

// MarkerOf returns the marker that a leader writes for a decision.
func MarkerOf(due fsm.DueMarker) batch.Marker {
	return batch.Marker{ProducerID: due.ProducerID, ProducerEpoch: due.Epoch, Number: fsm.MarkerNumber(due.Number),
		Commit: due.Commit}
}

// Apply returns the segments of a range with the ending. at is the time of the point.
func (e Ending) Apply(segments []fsm.RestoredSegment, at int64) []fsm.RestoredSegment {
	m, out := e.Manifest, slices.Clone(segments)
	if e.Markers != nil {
		return append(out, fsm.RestoredSegment{Base: m.Base, End: m.End, Bytes: m.Size, Root: m.Root, SealedAt: at})
	}
	out[len(out)-1].Root = m.Root
	return out
}
