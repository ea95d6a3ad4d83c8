package fsm

import (
	"strings"

	"github.com/vtop-log/vtop"
)

// TierSegments lets the replicas of a range delete their oldest segments. Clients then read those from the store.
//
//	op            55, since level 8
//	proposed by   the lease holder, after it has read the objects back
//	precondition  Epoch is the lease's and has started; the topic's settings allow it; Point is the last
//	              point and is kept, so that no sweep can have found the objects dead; Segments are the first ones of the
//	              catalogue; no active repair still has to copy them, unless Overtakes gives a reason. From level 10,
//	              the nodes of all replicas have seen the store
//	effect        the segments move from the catalogue to the tier, and LogStart rises to their end. The log start that
//	              clients see and the epoch table stay
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeStaleConfig; CodeConflict; CodeGap; CodeLimit
//	a repeat      changes nothing and succeeds
type TierSegments struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	// Point is the id of a point that refers to the objects.
	Point     uint64          `cbor:"3,keyasint,omitempty"`
	Segments  []StoredSegment `cbor:"4,keyasint,omitempty"`
	Overtakes string          `cbor:"5,keyasint,omitempty"`
}

func (c *TierSegments) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.text("overtakes", c.Overtakes)
	s.must(c.Point != 0 && len(c.Segments) > 0, "a point and at least one segment are required")
	s.atMost("segments", len(c.Segments), MaxItems)
	for i := range c.Segments {
		s.stored(&c.Segments[i])
	}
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
		r.Tier = r.Tier.With(&seg)
		d.s.tiered.Set(&TieredSegment{r.ID, seg})
	}
	d.putRange(r)
	d.dropSegments(c.Range, end)
	return Outcome{}
}

func (c *TierSegments) fits(s *State, r *Range) *Refusal {
	name := s.RangeName(r.ID)
	if topic, _ := s.Topic(r.ID.Topic); !topic.isSet("remote.storage.enable") ||
		topic.isSet("remote.log.copy.disable") || strings.Contains(topic.Settings()["cleanup.policy"], "compact") {
		return refusef(CodeStaleConfig, "cannot tier %s: the settings of its topic no longer allow that", name)
	}
	if b := s.Backups(); b.Last.ID != c.Point || !b.Keeps(c.Point) {
		return refusef(CodeConflict, "cannot tier %s: point %x is not the last one", name, c.Point)
	}
	if unseen := s.Backups().Unseen(r, s.cluster.Level); len(unseen) > 0 {
		return refusef(CodeConflict, "cannot tier %s: node %s has not seen the store", name, unseen[0].Node)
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
	return s.admitsTiered(len(c.Segments))
}

// OwnSegments records that the objects of restored tiered segments are at their own keys.
//
//	op            56, since level 8
//	proposed by   the lease holder, after it has copied the objects and read them back
//	precondition  the range exists
//	effect        the tiered segments with these ends have no lenders
//	refused       CodeUnknownRange
//	a repeat      changes nothing and succeeds
type OwnSegments struct {
	Range vtop.Range    `cbor:"1,keyasint,omitempty"`
	Ends  []vtop.Offset `cbor:"2,keyasint,omitempty"`
}

func (c *OwnSegments) check(s *shape) {
	s.rangeID(c.Range)
	s.atMost("segments", len(c.Ends), MaxItems)
}

func (c *OwnSegments) apply(d *draft) Outcome {
	old, refusal := d.rangeOf(c.Range)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r := old.clone()
	for _, end := range c.Ends {
		if seg, ok := d.s.tiered.Get(&TieredSegment{r.ID, StoredSegment{End: end}}); ok {
			owned := *seg
			owned.Lenders, r.Tier.Borrowed = nil, r.Tier.Borrowed-seg.borrowed()
			d.s.tiered.Set(&owned)
		}
	}
	d.putRange(r)
	return Outcome{}
}
