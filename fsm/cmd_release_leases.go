package fsm

import "github.com/vtop-log/vtop"

// ReleaseLeases releases leases.
//
//	op            11, since level 1
//	proposed by   the holder, when it shuts down, transfers a lease, or has a failed disk
//	precondition  per item: Epoch is the lease's
//	effect        per item: the range has no lease any more; it keeps LastEpoch
//	refused       per item: CodeUnknownRange; CodeStaleEpoch
//	a repeat      changes nothing and succeeds until the next grant
type ReleaseLeases struct {
	Items []Release `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

// Release is one item of ReleaseLeases.
type Release struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	// Reason is displayed to operators.
	Reason string `cbor:"3,keyasint,omitempty"`
}

func (c *ReleaseLeases) check(s *shape) {
	s.items(len(c.Items))
	for _, e := range c.Items {
		s.rangeID(e.Range)
		s.epoch(e.Epoch)
		s.text("reason", e.Reason)
	}
}

func (c *ReleaseLeases) apply(d *draft) Outcome {
	return eachItem(c.Items, func(e Release) Item {
		return Item{Range: e.Range, Epoch: e.Epoch, Refusal: e.apply(d, c.At)}
	})
}

func (e Release) apply(d *draft, at int64) *Refusal {
	old, refusal := d.rangeOf(e.Range)
	if refusal != nil {
		return refusal
	}
	if old.Lease.Holder == "" && old.LastEpoch == e.Epoch {
		return nil
	}
	if _, refusal := d.leased(e.Range, e.Epoch); refusal != nil {
		return refusal
	}
	r := old.clone()
	r.endLease(d, LeaseReleased, e.Reason, at)
	d.putRange(r)
	return nil
}
