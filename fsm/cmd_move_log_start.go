package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// MoveLogStart deletes the oldest records of a range.
//
//	op            13, since level 1
//	proposed by   the lease holder, for retention or for a client's DeleteRecords
//	precondition  Epoch is the lease's and has started; Start is at or below the floor; retention does not delete what an
//	              active repair still has to copy, unless Overtakes gives a reason
//	effect        the log start rises to Start; it never falls. Entries of the tier, the catalogue and the epoch table
//	              that end at or below it are removed. Repairs that were still copying below Start store the reason. With
//	              the feature unread-records, each group whose committed offset is below Start stores the offsets that it
//	              missed, unless they are all Empty. So do share groups, whose progress moves to Start
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeAboveFloor (I1); CodeConflict (a repair)
//	a repeat      changes nothing and succeeds
type MoveLogStart struct {
	Range vtop.Range  `cbor:"1,keyasint,omitempty"`
	Epoch vtop.Epoch  `cbor:"2,keyasint,omitempty"`
	Start vtop.Offset `cbor:"3,keyasint,omitempty"`
	// Retention is false if a client deleted the records: then nothing is waited for.
	Retention bool `cbor:"4,keyasint,omitempty"`
	// Overtakes says why retention does not wait for the repairs that it passes; empty if it waits.
	Overtakes string `cbor:"5,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"6,keyasint,omitempty" since:"unread-records"`
	// Empty has the deleted offsets that no group misses. It may be nil.
	Empty *EmptyOffsets `cbor:"7,keyasint,omitempty" since:"empty-offsets"`
}

func (c *MoveLogStart) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.offset("start", c.Start)
	s.text("overtakes", c.Overtakes)
	s.must(c.Retention || c.Overtakes == "", "only retention waits for repairs")
	if c.Empty != nil {
		s.emptyOffsets(c.Empty, c.Start)
	}
}

func (c *MoveLogStart) apply(d *draft) Outcome {
	old, refusal := d.leading(c.Range, c.Epoch, 0)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if c.Start > old.Floor {
		return Outcome{Refusal: refusef(CodeAboveFloor,
			"cannot move the log start of %s to %d: only records below the floor %d are known to be committed",
			d.s.RangeName(c.Range), c.Start, old.Floor)}
	}
	if c.Start <= old.Start() {
		return Outcome{}
	}
	if c.Retention && c.Start > old.LogStart {
		if refusal := d.passRepairs(c.Range, c.Start, c.Overtakes); refusal != nil {
			return Outcome{Refusal: refusal}
		}
	}
	r := old.clone()
	r.LogStart = max(r.LogStart, c.Start)
	d.trimTier(r, c.Start)
	r.Epochs, r.Gaps = r.Epochs.Trim(r.Start()), r.Gaps.Trim(r.Start())
	d.putRange(r)
	d.dropSegments(c.Range, c.Start)
	empty := emptyFrom(d, old, c)
	if feature.Enabled(feature.UnreadRecords, d.s.cluster.Level) {
		d.noteUnread(c, old.Start(), empty)
	}
	trimShares(d, c, empty)
	return Outcome{}
}

// passRepairs refuses a new LogStart where a repair still copies, or notes on the repair why retention did not wait.
func (d *draft) passRepairs(id vtop.Range, start vtop.Offset, overtakes string) *Refusal {
	for _, job := range slices.Collect(d.s.ActiveRepairs(id)) {
		if !job.Keeps() || job.CopiedTo >= start {
			continue
		}
		if overtakes == "" {
			return refusef(CodeConflict,
				"retention of %s cannot move the log start to %d: repair %d to node %q has copied up to %d", job.Name,
				start, job.ID, job.Destination, job.CopiedTo)
		}
		job = job.clone()
		job.Overtaken = overtakes
		d.putRepair(job)
	}
	return nil
}
