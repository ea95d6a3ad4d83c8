package fsm

import (
	"fmt"
	"iter"

	"github.com/vtop-log/vtop"
)

// Limits of tiering (I13). Beyond them, segments stay on the disks.
const (
	MaxTieredSegments = 500_000
	// MaxTieredPerTopic keeps RestoreTopic below MaxCommand.
	MaxTieredPerTopic = 50_000
)

// Tier sums up the segments of a range that only the object store has. They lie below Range.LogStart, so replication
// and repair treat their records as deleted. It is zero if the range has none.
type Tier struct {
	// Start is the log start that clients see.
	Start    vtop.Offset `cbor:"1,keyasint,omitempty"`
	Segments int32       `cbor:"2,keyasint,omitempty"`
	Bytes    int64       `cbor:"3,keyasint,omitempty"`
}

// StoredSegment is a sealed segment with its object in the store.
type StoredSegment struct {
	RestoredSegment `cbor:"1,keyasint,omitempty"`
	// Index and Nonce complete the object's key. Size is its length, including its header.
	Index uint64 `cbor:"2,keyasint,omitempty"`
	Nonce uint64 `cbor:"3,keyasint,omitempty"`
	Size  int64  `cbor:"4,keyasint,omitempty"`
	// MaxTime is the latest timestamp of its batches.
	MaxTime int64 `cbor:"5,keyasint,omitempty"`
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

const recordTiered = 20

var tierDomain = domain{
	create: func(s *State) {
		s.tiered = newTree(func(a, b *TieredSegment) bool {
			c := a.Range.Compare(b.Range)
			return c < 0 || c == 0 && a.End < b.End
		})
	},
	fork:    func(from, to *State) { to.tiered = from.tiered.Copy() },
	check:   (*State).checkTiers,
	records: []recordKind{newRecordKind(recordTiered, (*State).TieredSegments, (*State).loadTiered)},
}

// TieredSegments iterates over the tiered segments of all ranges.
func (s *State) TieredSegments() iter.Seq[*TieredSegment] { return all(s.tiered) }

// TieredCount is their number.
func (s *State) TieredCount() int { return s.tiered.Len() }

// TieredFrom iterates over the tiered segments of a range that end above an offset.
func (s *State) TieredFrom(id vtop.Range, offset vtop.Offset) iter.Seq[*TieredSegment] {
	return func(yield func(*TieredSegment) bool) {
		pivot := &TieredSegment{Range: id}
		pivot.End = offset
		s.tiered.Ascend(pivot, func(seg *TieredSegment) bool { return seg.Range == id && (seg.End == offset || yield(seg)) })
	}
}

// TieredAt finds the first tiered segment of a range that ends above an offset.
func (s *State) TieredAt(id vtop.Range, offset vtop.Offset) (*TieredSegment, bool) {
	for seg := range s.TieredFrom(id, offset) {
		return seg, true
	}
	return nil, false
}

// takesTiered refuses more tiered segments of a topic if they would exceed a limit.
func (s *State) takesTiered(topic vtop.TopicID, more int) *Refusal {
	inTopic := more
	for r := range s.RangesOfTopic(topic) {
		inTopic += int(r.Tier.Segments)
	}
	if total := s.tiered.Len() + more; inTopic > MaxTieredPerTopic || total > MaxTieredSegments {
		return refusef(CodeLimit, "the topic would have %d tiered segments and the cluster %d, at most %d and %d: lower "+
			"the retention, or raise segment.bytes", inTopic, total, MaxTieredPerTopic, MaxTieredSegments)
	}
	return nil
}

// addTiered appends a segment to the tier of a range that is not published yet.
func (d *draft) addTiered(r *Range, seg StoredSegment) {
	d.s.tiered.Set(&TieredSegment{r.ID, seg})
	r.Tier.Segments, r.Tier.Bytes = r.Tier.Segments+1, r.Tier.Bytes+seg.Bytes
}

// trimTier removes the tiered records below start from a range that is not published yet.
func (d *draft) trimTier(r *Range, start vtop.Offset) {
	for r.Tier.Start = start; r.Tiered(); {
		first, _ := d.s.TieredAt(r.ID, 0)
		if first.End > start {
			return
		}
		d.s.tiered.Delete(first)
		r.Tier.Segments, r.Tier.Bytes = r.Tier.Segments-1, r.Tier.Bytes-first.Bytes
	}
	r.Tier = Tier{}
}

// tier checks segments that are in order, end above start, and lie below end.
func (s *shape) tier(segments []StoredSegment, start, end vtop.Offset) {
	var previous vtop.Offset
	for _, seg := range segments {
		s.must(seg.fits(previous, start, end), "tiered segment [%d, %d) is empty or out of order", seg.Base, seg.End)
		previous = seg.End
	}
}

func (seg *StoredSegment) fits(previous, start, end vtop.Offset) bool {
	return seg.Base >= previous && seg.End > max(seg.Base, start) && seg.End <= end && seg.Bytes > 0 &&
		seg.Size > seg.Bytes
}

func (s *State) loadTiered(seg *TieredSegment) error {
	if _, twice := s.tiered.Set(seg); twice {
		return fmt.Errorf("duplicate tiered segment %d", seg.Base)
	}
	return nil
}

// checkTiers checks that the tiered segments of each range lie between its two starts, and that Range.Tier counts them.
func (s *State) checkTiers() error {
	counted := 0
	for r := range s.Ranges() {
		if r.Tier == (Tier{}) {
			continue
		}
		sum, previous := Tier{Start: r.Tier.Start}, vtop.Offset(0)
		for seg := range s.TieredFrom(r.ID, 0) {
			if !seg.fits(previous, r.Tier.Start, r.LogStart) {
				return fmt.Errorf("range %s: invalid tiered segment [%d, %d): the tier begins at %d, and the disks at %d",
					s.RangeName(r.ID), seg.Base, seg.End, r.Tier.Start, r.LogStart)
			}
			sum.Segments, sum.Bytes, previous = sum.Segments+1, sum.Bytes+seg.Bytes, seg.End
		}
		if counted += int(sum.Segments); sum != r.Tier || !r.Tiered() || r.Tier.Start < 0 {
			return fmt.Errorf("range %s has the tier %+v, but its segments give %+v", s.RangeName(r.ID), r.Tier, sum)
		}
	}
	if counted != s.tiered.Len() {
		return fmt.Errorf("%d tiered segments exist, but the ranges have %d", s.tiered.Len(), counted)
	}
	return nil
}
