package fsm

import (
	"math"

	"github.com/vtop-log/vtop"
)

// GrantLeases grants the leases of one or many ranges.
//
//	op            9, since level 1
//	proposed by   the controller on the Raft leader
//	precondition  per item: Expected is the range's LastEpoch; Incarnation is the holder's registered one; the
//	              holder is not gone and has a voting replica of the range that is not lost
//	effect        per item: the new lease has the epoch max(last, Minimum-1) + 1; it is assigned here, so it is unique
//	              and rises (I5). The lease is not started yet. The previous lease ends
//	refused       per item: CodeUnknownRange; CodeStaleEpoch; CodeUnknownNode; CodeNodeGone; CodeStaleIncarnation;
//	              CodeNotVoter; CodeReplicaLost; CodeLimit (no higher epoch exists)
//	a repeat      is refused with CodeStaleEpoch
type GrantLeases struct {
	Items []Grant `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

// Grant is one item of GrantLeases.
type Grant struct {
	Range       vtop.Range       `cbor:"1,keyasint,omitempty"`
	Holder      vtop.NodeName    `cbor:"2,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	// Expected is the LastEpoch that the proposer has read.
	Expected vtop.Epoch `cbor:"4,keyasint,omitempty"`
	// Minimum is the lowest epoch that the proposer accepts; 0 accepts any. When voters have refused a fence because they
	// promised epoch p, it is p+1.
	Minimum vtop.Epoch `cbor:"5,keyasint,omitempty"`
	// Reason is displayed to operators.
	Reason string `cbor:"6,keyasint,omitempty"`
}

func (c *GrantLeases) check(s *shape) {
	s.items(len(c.Items))
	for _, g := range c.Items {
		s.rangeID(g.Range)
		s.node(g.Holder)
		s.must(g.Incarnation > 0, "incarnation is 0")
		s.must(g.Expected >= 0 && g.Minimum >= 0, "expected epoch %d, minimum %d: want 0 or more", g.Expected, g.Minimum)
		s.text("reason", g.Reason)
	}
}

func (c *GrantLeases) apply(d *draft) Outcome {
	return eachItem(c.Items, func(g Grant) Item {
		epoch, refusal := g.apply(d, c.At)
		return Item{Range: g.Range, Epoch: epoch, Refusal: refusal}
	})
}

func (g Grant) apply(d *draft, at int64) (vtop.Epoch, *Refusal) {
	old, refusal := d.rangeOf(g.Range)
	if refusal != nil {
		return vtop.NoEpoch, refusal
	}
	if old.LastEpoch != g.Expected {
		return vtop.NoEpoch, refusef(CodeStaleEpoch, "grant of %s expects last epoch %d, but it is %d",
			d.s.RangeName(g.Range), g.Expected, old.LastEpoch)
	}
	if refusal := g.holderFits(d, old); refusal != nil {
		return vtop.NoEpoch, refusal
	}
	last := max(old.LastEpoch, g.Minimum-1)
	if last == math.MaxInt32 {
		return vtop.NoEpoch, refusef(CodeLimit, "grant of %s: no epoch exists above %d", d.s.RangeName(g.Range), last)
	}
	r := old.clone()
	r.LastEpoch = last + 1
	r.Lease = vtop.Lease{Range: g.Range, Holder: g.Holder, Incarnation: g.Incarnation, Epoch: r.LastEpoch}
	r.Started, r.GrantIndex, r.GrantedAt, r.GrantReason = false, d.index, at, g.Reason
	r.QuorumPosition = NoOffset
	r.note(d, LeaseGranted, g.Reason, at)
	d.putRange(r)
	return r.LastEpoch, nil
}

// holderFits refuses a holder that has no voter that can vote, or whose registered incarnation is another one.
func (g Grant) holderFits(d *draft, r *Range) *Refusal {
	n, refusal := d.node(g.Holder, g.Incarnation)
	if refusal != nil {
		return refusal
	}
	if n.State == NodeGone {
		return refusef(CodeNodeGone, "grant of %s: node %q was removed", d.s.RangeName(g.Range), g.Holder)
	}
	if _, ok := r.VoterOn(g.Holder); ok {
		return nil
	}
	for _, rep := range r.Replicas {
		if rep.Node == g.Holder && rep.Lost != "" {
			return refusef(CodeReplicaLost, "grant of %s: replica %d on %q may have lost data: %s", d.s.RangeName(g.Range),
				rep.ID, g.Holder, rep.Lost)
		}
	}
	return refusef(CodeNotVoter, "grant of %s: node %q has no voting replica of the range", d.s.RangeName(g.Range),
		g.Holder)
}
