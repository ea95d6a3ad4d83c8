package fsm

import (
	"fmt"
	"iter"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// Tier sums up the segments of a range that only the store has. They lie below Range.LogStart, so replication and
// repair treat their records as deleted. It is zero if the range has none. Section 20 of docs/internals/protocol.md has
// the rules.
type Tier struct {
	// Start is the log start that clients see.
	Start    vtop.Offset `cbor:"1,keyasint,omitempty"`
	Segments int32       `cbor:"2,keyasint,omitempty"`
	Bytes    int64       `cbor:"3,keyasint,omitempty"`
	// Borrowed is the part of Bytes that has lenders.
	Borrowed int64 `cbor:"4,keyasint,omitempty"`
}

// With returns the sums with one more segment.
func (t Tier) With(seg *StoredSegment) Tier {
	return Tier{t.Start, t.Segments + 1, t.Bytes + seg.Bytes, t.Borrowed + seg.borrowed()}
}

// StoredSegment is a sealed segment with its object in the store. The first six fields are those of Segment.
type StoredSegment struct {
	Base       vtop.Offset `cbor:"1,keyasint,omitempty"`
	End        vtop.Offset `cbor:"2,keyasint,omitempty"`
	Bytes      int64       `cbor:"3,keyasint,omitempty"`
	Root       [32]byte    `cbor:"4,keyasint,omitempty"`
	SealedAt   int64       `cbor:"5,keyasint,omitempty"`
	Generation uint32      `cbor:"6,keyasint,omitempty"`
	// MaxTime is the latest timestamp of its batches.
	MaxTime int64 `cbor:"7,keyasint,omitempty"`
	// These complete the object's key. Size is its length, including its header.
	Index uint64 `cbor:"8,keyasint,omitempty"`
	Nonce uint64 `cbor:"9,keyasint,omitempty"`
	Size  int64  `cbor:"10,keyasint,omitempty"`
	// Lenders are set from a restore until the object has been copied to its key. At least one of them has it.
	Lenders []Lender `cbor:"11,keyasint,omitempty"`
}

// Lender has the parts of a key that differ from those of the borrower.
type Lender struct {
	// Store is a URL, or empty for the borrower's store.
	Store   string         `cbor:"1,keyasint,omitempty"`
	Cluster vtop.ClusterID `cbor:"2,keyasint,omitempty"`
	Topic   vtop.TopicID   `cbor:"3,keyasint,omitempty"`
	Index   uint64         `cbor:"4,keyasint,omitempty"`
}

func (seg *StoredSegment) borrowed() int64 {
	if len(seg.Lenders) == 0 {
		return 0
	}
	return seg.Bytes
}

// Fits reports whether the segment is valid, begins at or above previous, ends above start, and lies below end.
func (seg *StoredSegment) Fits(previous, start, end vtop.Offset) bool {
	return seg.Base >= previous && seg.End > max(seg.Base, start) && seg.End <= end && seg.Bytes > 0 &&
		seg.Size > seg.Bytes && len(seg.Lenders) <= limits.Lenders
}

// TieredSegment is one segment of a Tier. They follow each other without a gap, except where RecoverRange has given up
// all replicas.
type TieredSegment struct {
	Range         vtop.Range `cbor:"1,keyasint,omitempty"`
	StoredSegment `cbor:"2,keyasint,omitempty"`
}

// Tiered reports whether the range has segments that only the store has.
func (r *Range) Tiered() bool { return r.Tier.Segments > 0 }

// Start returns the first offset that clients can read.
func (r *Range) Start() vtop.Offset {
	if r.Tiered() {
		return r.Tier.Start
	}
	return r.LogStart
}

const recordTiered = 24

var tierDomain = domain{
	create: func(s *State) {
		s.tiered = newTree(func(a, b *TieredSegment) bool {
			c := a.Range.Compare(b.Range)
			return c < 0 || c == 0 && a.End < b.End
		})
	},
	fork:  func(from, to *State) { to.tiered = from.tiered.Copy() },
	check: (*State).checkTiers,
	records: []recordKind{treeRecords(recordTiered, func(s *State) tree[*TieredSegment] { return s.tiered },
		func(seg *TieredSegment) string { return fmt.Sprintf("tiered segment %d", seg.Base) })},
}

// TieredSegments iterates over the tiered segments of all ranges.
func (s *State) TieredSegments() iter.Seq[*TieredSegment] { return all(s.tiered) }

// TieredCount is their number.
func (s *State) TieredCount() int { return s.tiered.Len() }

// TieredFrom iterates over the tiered segments of a range that end above an offset.
func (s *State) TieredFrom(id vtop.Range, offset vtop.Offset) iter.Seq[*TieredSegment] {
	return func(yield func(*TieredSegment) bool) {
		s.tiered.Ascend(&TieredSegment{id, StoredSegment{End: offset}},
			func(seg *TieredSegment) bool { return seg.Range == id && (seg.End == offset || yield(seg)) })
	}
}

// TieredAt finds the first tiered segment of a range that ends above an offset.
func (s *State) TieredAt(id vtop.Range, offset vtop.Offset) (*TieredSegment, bool) {
	for seg := range s.TieredFrom(id, offset) {
		return seg, true
	}
	return nil, false
}

// TieredBytes returns the size of a topic's tiered segments.
func (s *State) TieredBytes(topic vtop.TopicID) (bytes int64) {
	for r := range s.RangesOfTopic(topic) {
		bytes += r.Tier.Bytes
	}
	return bytes
}

func (s *State) admitsTiered(more int) *Refusal {
	if total := s.tiered.Len() + more; total > limits.TieredSegments {
		return refusef(CodeLimit, "the cluster would have %d tiered segments, at most %d: lower the retention, and raise "+
			"segment.bytes", total, limits.TieredSegments)
	}
	return nil
}

// trimTier removes the tiered records below start from a range that is not published yet.
func (d *draft) trimTier(r *Range, start vtop.Offset) {
	for t := &r.Tier; r.Tiered(); {
		first, _ := d.s.TieredAt(r.ID, 0)
		if t.Start = start; first.End > start {
			return
		}
		d.s.tiered.Delete(first)
		t.Segments, t.Bytes, t.Borrowed = t.Segments-1, t.Bytes-first.Bytes, t.Borrowed-first.borrowed()
	}
	r.Tier = Tier{}
}

func (s *shape) stored(seg *StoredSegment) {
	s.must(seg.Fits(0, 0, math.MaxInt64), "invalid tiered segment [%d, %d) of %d bytes, with %d lenders", seg.Base,
		seg.End,
		seg.Bytes, len(seg.Lenders))
	for _, l := range seg.Lenders {
		s.text("store", l.Store)
	}
}

func (s *State) checkTiers() error {
	counted := 0
	for r := range s.Ranges() {
		if err := s.checkTier(r); err != nil {
			return fmt.Errorf("range %s: %w", s.RangeName(r.ID), err)
		}
		counted += int(r.Tier.Segments)
	}
	if counted != s.tiered.Len() || counted > limits.TieredSegments {
		return fmt.Errorf("%d tiered segments exist, and the ranges have %d", s.tiered.Len(), counted)
	}
	return nil
}

// checkTier checks that the tiered segments of a range lie between its two starts, and that Range.Tier sums them up.
func (s *State) checkTier(r *Range) error {
	var sum Tier
	var previous vtop.Offset
	for seg := range s.TieredFrom(r.ID, 0) {
		if !seg.Fits(previous, r.Tier.Start, r.LogStart) {
			return fmt.Errorf("invalid tiered segment [%d, %d): the tier begins at %d, and the disks at %d", seg.Base, seg.End,
				r.Tier.Start, r.LogStart)
		}
		sum, previous = sum.With(&seg.StoredSegment), seg.End
		sum.Start = max(r.Tier.Start, 0)
	}
	if sum != r.Tier {
		return fmt.Errorf("the tier is %+v, but its segments give %+v", r.Tier, sum)
	}
	return nil
}
