package fsm

import (
	"math"

	"github.com/vtop-log/vtop"
)

// TierSegments lets the replicas of a range delete their oldest segments. Clients then read those from the store.
//
//	op            50, since level 3
//	proposed by   the lease holder, after it has read the objects back. Every transaction that begins in them has its
//	              marker in a catalogued segment
//	precondition  Epoch is the lease's and has started; the topic's configuration is at version Config; Point is the
//	              last point, so that no sweep can delete the objects; no point is open; Segments are the first ones of
//	              the catalogue; no active repair still has to copy them, unless Overtakes gives a reason
//	effect        the segments move from the catalogue to the tier, and LogStart rises to their end. The log start that
//	              clients see and the epoch table stay
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeStaleConfig; CodeConflict; CodeGap; CodeLimit
//	a repeat      changes nothing and succeeds
type TierSegments struct {
	Range  vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch  vtop.Epoch `cbor:"2,keyasint,omitempty"`
	Config uint64     `cbor:"3,keyasint,omitempty"`
	// Point is the id of a point that refers to the objects.
	Point     uint64          `cbor:"4,keyasint,omitempty"`
	Segments  []StoredSegment `cbor:"5,keyasint,omitempty"`
	Overtakes string          `cbor:"6,keyasint,omitempty"`
}

func (c *TierSegments) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.text("overtakes", c.Overtakes)
	s.must(c.Point != 0 && len(c.Segments) > 0, "a point and at least one segment are required")
	s.atMost("segments", len(c.Segments), MaxItems)
	s.tier(c.Segments, 0, math.MaxInt64)
}

func (c *TierSegments) apply(d *draft) Outcome {
	old, refusal := d.leading(c.Range, c.Epoch, 0)
	end := c.Segments[len(c.Segments)-1].End
	if refusal != nil || end <= old.LogStart {
		return Outcome{Refusal: refusal}
	}
	if refusal := c.fits(d.s, old); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if refusal := d.passRepairs(c.Range, end, c.Overtakes); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r := old.clone()
	r.Tier.Start, r.LogStart = old.Start(), end
	for _, seg := range c.Segments {
		sealed, _ := d.s.Segment(c.Range, seg.Base)
		seg.SealedAt, seg.Generation = sealed.SealedAt, sealed.Generation
		d.addTiered(r, seg)
	}
	d.putRange(r)
	d.dropSegments(c.Range, end)
	return Outcome{}
}

func (c *TierSegments) fits(s *State, r *Range) *Refusal {
	name := s.RangeName(r.ID)
	if topic, _ := s.Topic(r.ID.Topic); topic.ConfigVersion != c.Config {
		return refusef(CodeStaleConfig, "cannot tier %s: the settings of its topic have changed", name)
	}
	if s.backups.Last.ID != c.Point || s.backups.Open.ID != 0 {
		return refusef(CodeConflict, "cannot tier %s: another point has begun after point %x", name, c.Point)
	}
	next := r.LogStart
	for _, seg := range c.Segments {
		sealed, ok := s.SegmentAt(r.ID, next)
		if !ok || sealed.Base != seg.Base || sealed.End != seg.End || sealed.Bytes != seg.Bytes || sealed.Root != seg.Root {
			return refusef(CodeGap, "cannot tier %s: the catalogue does not continue with segment [%d, %d) at offset %d", name,
				seg.Base, seg.End, next)
		}
		next = seg.End
	}
	return s.takesTiered(r.ID.Topic, len(c.Segments))
}
