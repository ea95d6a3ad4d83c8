package fsm

import (
	"fmt"

	"github.com/vtop-log/vtop"
)

// StartEpochs records that a new lease holder is ready to lead.
//
//	op            10, since level 1
//	proposed by   the lease holder, after it has fenced the old epochs and reconciled its log
//	precondition  per item: Epoch is the lease's, and the holder's incarnation is still the registered one;
//	              Start is at or above the floor
//	effect        per item: adds (Epoch, Start) to the epoch table and removes every older entry that starts at or above
//	              Start; the lease is started; Start is the new settle mark, and the quorum position is unknown until
//	              the next report. Share groups forget their progress from Start on. A gap that the log lacks
//	              begins at Start
//	refused       per item: CodeUnknownRange; CodeStaleEpoch; CodeStaleIncarnation; CodeBelowFloor (I8); CodeConflict if
//	              the epoch has already started at another offset; CodeLimit
//	a repeat      changes nothing and succeeds
type StartEpochs struct {
	Items []EpochStart `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

// EpochStart is one item of StartEpochs.
type EpochStart struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	// Start is the holder's log end: the offset of the first record that it will append.
	Start vtop.Offset `cbor:"3,keyasint,omitempty"`
}

func (c *StartEpochs) check(s *shape) {
	s.items(len(c.Items))
	for _, e := range c.Items {
		s.rangeID(e.Range)
		s.epoch(e.Epoch)
		s.offset("start", e.Start)
	}
}

func (c *StartEpochs) apply(d *draft) Outcome {
	return eachItem(c.Items, func(e EpochStart) Item {
		return Item{Range: e.Range, Epoch: e.Epoch, Refusal: e.apply(d, c.At)}
	})
}

func (e EpochStart) apply(d *draft, at int64) *Refusal {
	old, refusal := d.leased(e.Range, e.Epoch)
	if refusal != nil {
		return refusal
	}
	if _, refusal := d.node(old.Lease.Holder, old.Lease.Incarnation); refusal != nil {
		return refusal
	}
	if old.Started {
		if last, _ := old.Epochs.Last(); last == (vtop.EpochStart{Epoch: e.Epoch, Start: e.Start}) {
			return nil
		}
		return refusef(CodeConflict, "cannot start epoch %d of %s at offset %d: it has already started at another offset",
			e.Epoch, d.s.RangeName(e.Range), e.Start)
	}
	if e.Start < old.Floor {
		return refusef(CodeBelowFloor,
			"cannot start epoch %d of %s at offset %d: records below the floor %d are committed (I8)", e.Epoch,
			d.s.RangeName(e.Range), e.Start, old.Floor)
	}
	table, err := old.Epochs.With(e.Epoch, e.Start)
	if err != nil {
		return refusef(CodeConflict, "%s: %v", d.s.RangeName(e.Range), err)
	}
	if table = table.Trim(old.Start()); len(table) > MaxEpochs {
		return refusef(CodeLimit, "epoch table of %s would have %d entries, at most %d", d.s.RangeName(e.Range), len(table),
			MaxEpochs)
	}
	r := old.clone()
	r.Epochs = table
	r.Started = true
	r.SettleMark = e.Start // the quorum position has been unknown since the grant
	r.LogEnd = e.Start
	r.noteAcked()
	startGap(d, r, e.Start)
	r.note(d, LeaseStarted, fmt.Sprintf(startedFrom, e.Start), at)
	d.putRange(r)
	fitShares(d, r, e.Start)
	return nil
}

// startedFrom is the format of the reason in a LeaseStarted event.
const startedFrom = "from offset %d"

// Start returns the offset at which the epoch of a LeaseStarted event began; ok is false for other events. The epoch
// table loses this offset when no record of that epoch is left.
func (c *LeaseChange) Start() (start vtop.Offset, ok bool) {
	if c.Event != LeaseStarted {
		return 0, false
	}
	_, err := fmt.Sscanf(c.Reason, startedFrom, &start)
	return start, err == nil
}
