package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// CompactSegments ends one round of compaction: it replaces segments in the catalogue by their compacted form.
//
//	op            33, since level 1
//	proposed by   the lease holder, once a majority of the voters has every output on disk (I1). Without steps, it
//	              also ends a round that the holder has given up, so that no delayed proposal of that round is accepted
//	precondition  Epoch is the lease's and has started; Config is the range's configuration version; Number follows the
//	              range's last round; the inputs of each step are exactly the catalogue's segments within its bounds;
//	              keys were counted only in catalogued segments
//	effect        each output replaces its inputs. Its generation is one above their highest, and it has the epoch and
//	              the seal time of the last input. The range stores the round and Progress
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeStaleConfig; CodeConflict
//	a repeat      is refused with CodeConflict
type CompactSegments struct {
	Range    vtop.Range         `cbor:"1,keyasint,omitempty"`
	Epoch    vtop.Epoch         `cbor:"2,keyasint,omitempty"`
	Config   uint64             `cbor:"3,keyasint,omitempty"`
	Number   uint64             `cbor:"4,keyasint,omitempty"`
	Round    CompactionRound    `cbor:"5,keyasint,omitempty"`
	Progress CompactionProgress `cbor:"6,keyasint,omitempty"`
}

func (c *CompactSegments) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.must(c.Config > 0, "configuration version is 0")
	s.must(c.Number > 0, "round number is 0")
	s.offset("first counted offset", c.Round.From)
	s.must(c.Round.To >= c.Round.From, "the counted offsets [%d, %d) end before they begin", c.Round.From, c.Round.To)
	s.offset("tombstone horizon", c.Round.Horizon)
	s.offset("clean offset", c.Progress.Clean)
	s.atMost("marks", len(c.Progress.Marks), MaxCompactionMarks)
	end, inputs := vtop.Offset(0), 0
	for _, step := range c.Round.Steps {
		s.must(step.Base >= end && step.End > step.Base, "step [%d, %d) is empty or out of order", step.Base, step.End)
		s.must(len(step.Inputs) > 0, "step %d has no inputs", step.Base)
		s.must(step.Bytes > 0 && step.Root != [32]byte{}, "step %d has no output", step.Base)
		end, inputs = step.End, inputs+len(step.Inputs)
	}
	s.atMost("inputs", inputs, MaxCompactionInputs)
}

func (c *CompactSegments) apply(d *draft) Outcome {
	old, refusal := d.leading(c.Range, c.Epoch, c.Config)
	if refusal == nil {
		refusal = c.fits(d.s, old)
	}
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r := old.clone()
	r.Compaction.Rounds, r.Compaction.Progress = c.Number, c.Progress
	for _, step := range c.Round.Steps {
		out := &Segment{Range: c.Range, Base: step.Base, End: step.End, Bytes: step.Bytes, Root: step.Root}
		for _, in := range d.s.SegmentsIn(c.Range, step.Base, step.End) {
			out.Generation, out.Epoch, out.SealedAt = max(out.Generation, in.Generation+1), in.Epoch, in.SealedAt
			r.Compaction.SavedBytes += in.Bytes
			d.s.segments.Delete(in)
		}
		d.s.segments.Set(out)
		r.Compaction.SavedBytes -= out.Bytes
		r.Compaction.End, r.Compaction.Last = max(r.Compaction.End, out.End), c.Round
		r.Compaction.Recovered = false
	}
	d.putRange(r)
	return Outcome{}
}

func (c *CompactSegments) fits(s *State, r *Range) *Refusal {
	name := s.RangeName(c.Range)
	if c.Number != r.Compaction.Rounds+1 {
		return refusef(CodeConflict, "the next compaction round of %s is %d, not %d", name, r.Compaction.Rounds+1, c.Number)
	}
	// A record may be removed only in favour of a committed one (I1).
	if to := max(c.Round.To, c.Progress.Clean); to > max(r.CatalogueEnd, r.LogStart) {
		return refusef(CodeConflict, "cannot compact %s up to offset %d: the catalogue ends at %d", name, to, r.CatalogueEnd)
	}
	for _, step := range c.Round.Steps {
		in := s.SegmentsIn(c.Range, step.Base, step.End)
		same := slices.EqualFunc(in, step.Inputs, func(seg *Segment, root [32]byte) bool { return seg.Root == root })
		if !same || in[0].Base != step.Base || in[len(in)-1].End != step.End {
			return refusef(CodeConflict, "cannot compact [%d, %d) of %s: the catalogue has other segments there", step.Base,
				step.End, name)
		}
	}
	return nil
}
