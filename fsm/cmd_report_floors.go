package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/floorpack"
)

// ReportFloors reports how far the records of ranges are committed.
//
//	op            12, since level 1
//	proposed by   the lease holder, about once a second and whenever it seals a segment or shuts down, for the ranges
//	              whose positions have changed; and once for each new epoch and configuration version of a range whose
//	              voters are to change
//	precondition  per item: Epoch is the lease's and has started; Config is the range's configuration version
//	effect        per item: the floor, the quorum position and the offsets that each voter has acknowledged rise to the
//	              reported values. A report never lowers them. The due markers up to Marked are removed. Lagging
//	              replaces the range's list
//	refused       per item: CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeStaleConfig
//	a repeat      changes nothing and succeeds
type ReportFloors struct {
	Items []FloorReport `cbor:"1,keyasint,omitempty"`
	// Packed replaces Items by a shorter encoding: see State.PackFloors.
	Packed []byte `cbor:"2,keyasint,omitempty" since:"packed-floors"`
}

// FloorReport is one item of ReportFloors.
type FloorReport struct {
	Range  vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch  vtop.Epoch `cbor:"2,keyasint,omitempty"`
	Config uint64     `cbor:"3,keyasint,omitempty"`
	// Floor is the leader's high watermark, at most LogEnd.
	Floor vtop.Offset `cbor:"4,keyasint,omitempty"`
	// QuorumPosition is the offset below which a majority of the voters of Config has all records durable under Epoch.
	// The leader computes it from their acknowledgements each time, so unlike the high watermark it can be lower than
	// before. It is at most LogEnd, and NoOffset if unknown.
	QuorumPosition vtop.Offset `cbor:"5,keyasint,omitempty"`
	// LogEnd is for display only.
	LogEnd vtop.Offset `cbor:"6,keyasint,omitempty"`
	// Acked lists how far each voter has acknowledged the log under Epoch, by replica id. Voters that have acknowledged
	// nothing may be omitted.
	Acked []ReplicaEnd `cbor:"7,keyasint,omitempty"`
	// Marked is the Index of a State whose due markers of the range are all in the log below Floor; 0 if unknown.
	Marked uint64 `cbor:"8,keyasint,omitempty" since:"transactions"`
	// Lagging lists the voters that are not up to date, by replica id.
	Lagging []vtop.ReplicaID `cbor:"9,keyasint,omitempty" since:"lagging-replicas"`
}

// Equal reports whether two reports have the same values.
func (f FloorReport) Equal(o FloorReport) bool {
	return f.Range == o.Range && f.Epoch == o.Epoch && f.Config == o.Config && f.Floor == o.Floor &&
		f.QuorumPosition == o.QuorumPosition && f.LogEnd == o.LogEnd && slices.Equal(f.Acked, o.Acked) &&
		f.Marked == o.Marked && slices.Equal(f.Lagging, o.Lagging)
}

func (c *ReportFloors) check(s *shape) {
	if len(c.Packed) > 0 {
		_, err := floorpack.Decode(c.Packed, MaxItems)
		s.must(err == nil, "%v", err)
		s.must(len(c.Items) == 0, "the command has both items and packed ones")
		return
	}
	s.items(len(c.Items))
	for _, f := range c.Items {
		s.rangeID(f.Range)
		s.epoch(f.Epoch)
		s.must(f.Config > 0, "configuration version is 0")
		s.offset("floor", f.Floor)
		s.must(f.Floor <= f.LogEnd, "floor %d is above the log end %d", f.Floor, f.LogEnd)
		s.must(f.QuorumPosition >= NoOffset && f.QuorumPosition <= f.LogEnd,
			"quorum position %d: must be -1 to the log end %d", f.QuorumPosition, f.LogEnd)
		s.acked(f)
		s.atMost("lagging replicas", len(f.Lagging), MaxReplicas)
	}
}

func (s *shape) acked(f FloorReport) {
	s.must(len(f.Acked) <= MaxReplicas, "report has acknowledgements of %d replicas, at most %d", len(f.Acked),
		MaxReplicas)
	for i, a := range f.Acked {
		s.must(a.ID > 0 && (i == 0 || f.Acked[i-1].ID < a.ID),
			"acknowledgement of replica %d: replica ids must be above 0 and in order", a.ID)
		s.must(a.End >= 0 && a.End <= f.LogEnd, "replica %d acknowledged offset %d: must be 0 to the log end %d", a.ID, a.End,
			f.LogEnd)
	}
}

func (c *ReportFloors) apply(d *draft) Outcome {
	if len(c.Packed) > 0 {
		return d.applyPacked(c.Packed)
	}
	return eachItem(c.Items, func(f FloorReport) Item {
		r, refusal := d.leading(f.Range, f.Epoch, f.Config)
		if refusal == nil {
			f.applyTo(d, r)
		}
		return Item{Range: f.Range, Epoch: f.Epoch, Refusal: refusal}
	})
}

func (f FloorReport) applyTo(d *draft, old *Range) {
	if f.Marked > 0 {
		d.dropMarkers(f.Range, f.Marked)
	}
	r := old.clone()
	r.Floor = max(r.Floor, f.Floor)
	r.QuorumPosition = max(r.QuorumPosition, f.QuorumPosition)
	r.LogEnd = max(r.LogEnd, f.LogEnd)
	r.noteAcked(f.Acked...)
	r.Lagging = f.Lagging
	if r.Floor != old.Floor || r.QuorumPosition != old.QuorumPosition || r.LogEnd != old.LogEnd ||
		!slices.Equal(r.Acked, old.Acked) || !slices.Equal(r.Lagging, old.Lagging) {
		d.putRange(r)
	}
}
