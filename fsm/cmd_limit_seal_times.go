package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// LimitSealTimes corrects the seal times of segments that were sealed while the leader's clock was ahead. Without the
// correction, retention would keep them for too long.
//
//	op            31, since level 1
//	proposed by   the lease holder, if its clock has agreed with those of other nodes for a day
//	precondition  Epoch is the lease's and has started
//	effect        seal times of the range's segments that are after Latest become Latest
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted
//	a repeat      changes nothing and succeeds
type LimitSealTimes struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	// Latest is in Unix milliseconds.
	Latest int64 `cbor:"3,keyasint,omitempty"`
}

func (c *LimitSealTimes) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.must(c.Latest > 0, "latest seal time is %d ms: must be more than 0", c.Latest)
}

func (c *LimitSealTimes) apply(d *draft) Outcome {
	if _, refusal := d.leading(c.Range, c.Epoch, 0); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	for _, seg := range slices.Collect(d.s.Catalogue(c.Range)) {
		if seg.SealedAt > c.Latest {
			limited := *seg
			limited.SealedAt = c.Latest
			d.s.segments.Set(&limited)
			d.ranges[c.Range] = struct{}{}
		}
	}
	for _, seg := range slices.Collect(d.s.TieredFrom(c.Range, 0)) {
		if seg.SealedAt > c.Latest {
			limited := *seg
			limited.SealedAt = c.Latest
			d.s.tiered.Set(&limited)
			d.ranges[c.Range] = struct{}{}
		}
	}
	return Outcome{}
}
