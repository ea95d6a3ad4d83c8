package fsm

import "github.com/vtop-log/vtop"

// AdoptSegment restores a catalogue entry that was lost in a recovery of the metadata. A replica seals a segment only
// after the catalogue has listed it, so a sealed segment proves that the entry existed and its records are committed.
//
//	op            35, since level 1
//	proposed by   the node of a replica that has compacted segments which the catalogue lacks, oldest first. It needs no
//	              lease, because a candidate may have to copy these segments before it can lead
//	precondition  the range is Compaction.Recovered; Replica is not lost; the segment leaves no gap in the catalogue;
//	              every entry that it overlaps is within its bounds and has a lower generation
//	effect        the segment replaces those entries. The floor and the catalogue's end rise to at least End. The open
//	              compaction round ends
//	refused       CodeUnknownRange; CodeUnknownReplica; CodeGap; CodeConflict
//	a repeat      is refused with CodeConflict
type AdoptSegment struct {
	Range      vtop.Range     `cbor:"1,keyasint,omitempty"`
	Replica    vtop.ReplicaID `cbor:"2,keyasint,omitempty"`
	Base       vtop.Offset    `cbor:"3,keyasint,omitempty"`
	End        vtop.Offset    `cbor:"4,keyasint,omitempty"`
	Bytes      int64          `cbor:"5,keyasint,omitempty"`
	Root       [32]byte       `cbor:"6,keyasint,omitempty"`
	Generation uint32         `cbor:"7,keyasint,omitempty"`
	// SealedAt is in Unix milliseconds. It is used only if the segment extends the catalogue.
	SealedAt int64 `cbor:"8,keyasint,omitempty"`
}

func (c *AdoptSegment) check(s *shape) {
	s.rangeID(c.Range)
	s.must(c.Replica > 0, "replica id is 0")
	s.offset("base", c.Base)
	s.must(c.End > c.Base, "segment [%d, %d) is empty", c.Base, c.End)
	s.must(c.Bytes > 0, "segment has %d bytes: must be more than 0", c.Bytes)
	s.must(c.Root != [32]byte{}, "root hash is zero")
}

func (c *AdoptSegment) apply(d *draft) Outcome {
	old, refusal := d.rangeOf(c.Range)
	if refusal == nil {
		refusal = c.fits(d.s, old)
	}
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	seg := &Segment{Range: c.Range, Base: c.Base, End: c.End, Bytes: c.Bytes, Root: c.Root, Generation: c.Generation,
		Epoch: old.LastEpoch, SealedAt: c.sealTime(d.s)}
	for _, replaced := range d.s.SegmentsIn(c.Range, c.Base, c.End) {
		d.s.segments.Delete(replaced)
	}
	d.s.segments.Set(seg)
	r := old.clone()
	r.CatalogueEnd, r.Floor, r.LogEnd = max(r.CatalogueEnd, c.End), max(r.Floor, c.End), max(r.LogEnd, c.End)
	r.Compaction.Rounds++
	if c.Generation > 0 {
		// I2: the inputs of the last known round may be several rounds behind now, and must not be served.
		r.Compaction.End, r.Compaction.Last = max(r.Compaction.End, c.End), CompactionRound{}
	}
	d.putRange(r)
	return Outcome{}
}

// sealTime returns a time that keeps the catalogue's seal times in order.
func (c *AdoptSegment) sealTime(s *State) int64 {
	if replaced, ok := s.SegmentAt(c.Range, c.End-1); ok {
		return replaced.SealedAt
	}
	if last, ok := s.LastSegment(c.Range); ok {
		return max(c.SealedAt, last.SealedAt)
	}
	return c.SealedAt
}

func (c *AdoptSegment) fits(s *State, r *Range) *Refusal {
	name := s.RangeName(c.Range)
	switch rep, ok := r.Replica(c.Replica); {
	case !r.Compaction.Recovered:
		return refusef(CodeConflict, "the metadata of %s was not recovered since its last compaction", name)
	case !ok || rep.Lost != "":
		return refusef(CodeUnknownReplica, "%s has no working replica %d", name, c.Replica)
	case c.End <= r.LogStart || c.Base > max(r.CatalogueEnd, r.LogStart):
		return refusef(CodeGap, "segment [%d, %d) of %s is outside the catalogue, which ends at %d (log start %d)",
			c.Base, c.End, name, r.CatalogueEnd, r.LogStart)
	}
	for _, seg := range s.SegmentsIn(c.Range, c.Base, c.End) {
		if seg.Base < c.Base || seg.End > c.End || seg.Generation >= c.Generation {
			return refusef(CodeConflict, "in %s, segment [%d, %d) of generation %d cannot replace [%d, %d) of generation %d",
				name, c.Base, c.End, c.Generation, seg.Base, seg.End, seg.Generation)
		}
	}
	return nil
}
