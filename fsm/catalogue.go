package fsm

import (
	"fmt"
	"iter"

	"github.com/vtop-log/vtop"
)

// Segment is one entry of the catalogue of sealed segments. It never changes, and its bytes are the same on every
// replica (I9). Compaction replaces it by a segment of a higher generation.
type Segment struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Base is the offset of its first record, End the one after its last.
	Base vtop.Offset `cbor:"2,keyasint,omitempty"`
	End  vtop.Offset `cbor:"3,keyasint,omitempty"`
	// Bytes is the length of its file.
	Bytes int64 `cbor:"4,keyasint,omitempty"`
	// Root is the BLAKE3 root of its manifest.
	Root [32]byte `cbor:"5,keyasint,omitempty"`
	// Generation is 0 unless compaction wrote the segment.
	Generation uint32 `cbor:"6,keyasint,omitempty"`
	// Epoch is the epoch in which it was registered.
	Epoch vtop.Epoch `cbor:"7,keyasint,omitempty"`
	// SealedAt is the time from which retention counts, in Unix milliseconds.
	SealedAt int64 `cbor:"8,keyasint,omitempty"`
}

const recordSegment = 5

var catalogueDomain = domain{
	create: func(s *State) { s.segments = newTree(segmentLess) },
	fork:   func(from, to *State) { to.segments = from.segments.Copy() },
	check:  (*State).checkCatalogue,
	records: []recordKind{treeRecords(recordSegment, func(s *State) tree[*Segment] { return s.segments },
		func(seg *Segment) string { return fmt.Sprintf("segment %d", seg.Base) })},
}

func segmentLess(a, b *Segment) bool {
	if c := a.Range.Compare(b.Range); c != 0 {
		return c < 0
	}
	return a.Base < b.Base
}

// Catalogue iterates over the sealed segments of a range by base, from the first one that ends above the log start.
func (s *State) Catalogue(id vtop.Range) iter.Seq[*Segment] { return s.CatalogueFrom(id, 0) }

// CatalogueFrom iterates over the sealed segments of a range whose base is at or above base.
func (s *State) CatalogueFrom(id vtop.Range, base vtop.Offset) iter.Seq[*Segment] {
	return func(yield func(*Segment) bool) {
		s.segments.Ascend(&Segment{Range: id, Base: base}, func(seg *Segment) bool { return seg.Range == id && yield(seg) })
	}
}

// Segment finds the catalogue entry of a range that begins at base.
func (s *State) Segment(id vtop.Range, base vtop.Offset) (*Segment, bool) {
	return s.segments.Get(&Segment{Range: id, Base: base})
}

// SegmentAt finds the catalogue entry of a range that contains an offset.
func (s *State) SegmentAt(id vtop.Range, offset vtop.Offset) (found *Segment, ok bool) {
	s.segments.Descend(&Segment{Range: id, Base: offset}, func(seg *Segment) bool {
		if seg.Range == id && offset < seg.End {
			found, ok = seg, true
		}
		return false
	})
	return found, ok
}

// SegmentsIn returns the catalogue entries that have offsets in [from, to).
func (s *State) SegmentsIn(id vtop.Range, from, to vtop.Offset) (in []*Segment) {
	if from >= to {
		return nil
	}
	if first, ok := s.SegmentAt(id, from); ok {
		from = first.Base
	}
	for seg := range s.CatalogueFrom(id, from) {
		if seg.Base >= to {
			break
		}
		in = append(in, seg)
	}
	return in
}

// LastSegment finds the newest catalogue entry of a range.
func (s *State) LastSegment(id vtop.Range) (last *Segment, ok bool) {
	s.segments.Descend(&Segment{Range: id, Base: 1<<63 - 1}, func(seg *Segment) bool {
		if seg.Range == id {
			last, ok = seg, true
		}
		return false
	})
	return last, ok
}

// dropSegments removes the catalogue entries of a range that end at or below start.
func (d *draft) dropSegments(id vtop.Range, start vtop.Offset) {
	for _, seg := range d.s.SegmentsIn(id, 0, start) {
		if seg.End <= start {
			d.s.segments.Delete(seg)
		}
	}
}

// checkCatalogue checks that the catalogue of each range has no gap and no overlap, that all its segments end above
// the log start, and that it ends at the range's CatalogueEnd.
func (s *State) checkCatalogue() error {
	var prev *Segment
	for seg := range all(s.segments) {
		r, ok := s.Range(seg.Range)
		if !ok {
			return fmt.Errorf("segment %d of unknown range %s", seg.Base, s.RangeName(seg.Range))
		}
		if seg.Base < 0 || seg.End <= seg.Base || seg.End <= r.LogStart || seg.End > r.CatalogueEnd || seg.Bytes <= 0 ||
			seg.Epoch < 1 {
			return fmt.Errorf("I9: range %s: invalid segment [%d, %d) of %d bytes: log start %d, catalogue end %d",
				s.RangeName(seg.Range), seg.Base, seg.End, seg.Bytes, r.LogStart, r.CatalogueEnd)
		}
		if seg.Generation > 0 && seg.End > r.Compaction.End {
			return fmt.Errorf("I9: range %s: segment %d is compacted, but compaction ends at %d", s.RangeName(seg.Range),
				seg.Base, r.Compaction.End)
		}
		if prev != nil && prev.Range == seg.Range && prev.End != seg.Base {
			return fmt.Errorf("I9: range %s: segment %d follows one that ends at %d", s.RangeName(seg.Range), seg.Base, prev.End)
		}
		if prev != nil && prev.Range == seg.Range && prev.SealedAt > seg.SealedAt {
			return fmt.Errorf("range %s: segment %d was sealed at %d, but the previous one at %d", s.RangeName(seg.Range),
				seg.Base, seg.SealedAt, prev.SealedAt)
		}
		if last, _ := s.LastSegment(seg.Range); last == seg && seg.End != r.CatalogueEnd {
			return fmt.Errorf("I9: range %s: the last segment ends at %d, but the catalogue at %d", s.RangeName(seg.Range),
				seg.End, r.CatalogueEnd)
		}
		prev = seg
	}
	return nil
}
