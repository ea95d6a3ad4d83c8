package fsm

import "github.com/vtop-log/vtop"

// RegisterSegment adds a sealed segment to the catalogue.
//
//	op            14, since level 1
//	proposed by   the lease holder, when its high watermark has reached End
//	precondition  Epoch is the lease's and has started; Config is the range's configuration version; the segment begins
//	              at CatalogueEnd. There may be a gap before it only below the log start (a replica that was reset to
//	              the log start has no records below it)
//	effect        adds the entry, which never changes (I9); the floor rises to End. A segment that ends at or below the
//	              log start is not added, but CatalogueEnd moves. SealedAt is at least that of the previous segment, so
//	              that seal times never decrease along a range, whichever node's clock they are from
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeStaleConfig; CodeGap
//	a repeat      with the same base, end, size and root as the last entry changes nothing and succeeds. For a
//	              segment that ends at or below the log start, it is refused with CodeGap
type RegisterSegment struct {
	Range  vtop.Range  `cbor:"1,keyasint,omitempty"`
	Epoch  vtop.Epoch  `cbor:"2,keyasint,omitempty"`
	Config uint64      `cbor:"3,keyasint,omitempty"`
	Base   vtop.Offset `cbor:"4,keyasint,omitempty"`
	End    vtop.Offset `cbor:"5,keyasint,omitempty"`
	Bytes  int64       `cbor:"6,keyasint,omitempty"`
	Root   [32]byte    `cbor:"7,keyasint,omitempty"`
	// SealedAt is the time from which retention counts, in Unix milliseconds.
	SealedAt int64 `cbor:"8,keyasint,omitempty"`
	// Generation is 0, except for a compacted segment that is registered again after RecoverRange.
	Generation uint32 `cbor:"9,keyasint,omitempty"`
}

func (c *RegisterSegment) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.must(c.Config > 0, "configuration version is 0")
	s.offset("base", c.Base)
	s.must(c.End > c.Base, "segment [%d, %d) is empty", c.Base, c.End)
	s.must(c.Bytes > 0, "segment has %d bytes: must be more than 0", c.Bytes)
	s.must(c.Root != [32]byte{}, "root hash is zero")
}

func (c *RegisterSegment) apply(d *draft) Outcome {
	old, refusal := d.leading(c.Range, c.Epoch, c.Config)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	last, ok := d.s.LastSegment(c.Range)
	if ok && last.Base == c.Base && last.End == c.End && last.Bytes == c.Bytes && last.Root == c.Root {
		return Outcome{}
	}
	if c.Base < old.CatalogueEnd || c.Base > max(old.CatalogueEnd, old.LogStart) {
		return Outcome{Refusal: refusef(CodeGap,
			"segment [%d, %d) of %s does not follow the catalogue, which ends at %d (log start %d)",
			c.Base, c.End, d.s.RangeName(c.Range), old.CatalogueEnd, old.LogStart)}
	}
	r := old.clone()
	r.CatalogueEnd = c.End
	r.Floor = max(r.Floor, c.End)
	r.LogEnd = max(r.LogEnd, c.End)
	if c.Generation > 0 {
		r.Compaction.End = c.End
	}
	d.putRange(r)
	if c.End > r.LogStart {
		seg := &Segment{Range: c.Range, Base: c.Base, End: c.End, Bytes: c.Bytes, Root: c.Root, Epoch: c.Epoch,
			SealedAt: c.SealedAt, Generation: c.Generation}
		if last != nil {
			seg.SealedAt = max(seg.SealedAt, last.SealedAt)
		}
		d.s.segments.Set(seg)
	}
	return Outcome{}
}
