package fsm

import (
	"math"

	"github.com/vtop-log/vtop"
)

// GrantCoordinators gives coordinator slots to nodes.
//
//	op            25, since level 1
//	proposed by   the controller on the Raft leader
//	precondition  per item: Expected is the slot's Epoch; Incarnation is the holder's registered one; the holder is not
//	              gone
//	effect        per item: the slot's epoch rises by one; it is assigned here, so it is unique (I5). The sequence
//	              starts again. The previous lease ends, and with it the right to change the groups of the slot
//	refused       per item: CodeStaleEpoch; CodeUnknownNode; CodeNodeGone; CodeStaleIncarnation; CodeLimit (no higher
//	              epoch exists)
//	a repeat      is refused with CodeStaleEpoch
type GrantCoordinators struct {
	Items []CoordinatorGrant `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

// CoordinatorGrant is one item of GrantCoordinators.
type CoordinatorGrant struct {
	Slot        Slot             `cbor:"1,keyasint,omitempty"`
	Holder      vtop.NodeName    `cbor:"2,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	// Expected is the epoch of the slot that the proposer has read.
	Expected vtop.Epoch `cbor:"4,keyasint,omitempty"`
	// Reason is displayed to operators.
	Reason string `cbor:"5,keyasint,omitempty"`
}

func (c *GrantCoordinators) check(s *shape) {
	s.items(len(c.Items))
	for _, g := range c.Items {
		s.must(g.Slot >= 0 && g.Slot < GroupSlots, "slot %d: want 0 to %d", g.Slot, GroupSlots-1)
		s.node(g.Holder)
		s.must(g.Incarnation > 0, "incarnation is 0")
		s.must(g.Expected >= 0, "expected epoch %d: want 0 or more", g.Expected)
		s.text("reason", g.Reason)
	}
}

func (c *GrantCoordinators) apply(d *draft) Outcome {
	return eachItem(c.Items, func(g CoordinatorGrant) Item {
		epoch, refusal := g.apply(d, c.At)
		return Item{Slot: g.Slot, Epoch: epoch, Refusal: refusal}
	})
}

func (g CoordinatorGrant) apply(d *draft, at int64) (vtop.Epoch, *Refusal) {
	old := d.s.Coordinator(g.Slot)
	if old.Epoch != g.Expected {
		return vtop.NoEpoch, refusef(CodeStaleEpoch, "grant of coordinator slot %d expects last epoch %d, but it is %d",
			g.Slot, g.Expected, old.Epoch)
	}
	n, refusal := d.node(g.Holder, g.Incarnation)
	if refusal != nil {
		return vtop.NoEpoch, refusal
	}
	if n.State == NodeGone {
		return vtop.NoEpoch, refusef(CodeNodeGone, "grant of coordinator slot %d: node %q was removed", g.Slot, g.Holder)
	}
	if old.Epoch == math.MaxInt32 {
		return vtop.NoEpoch, refusef(CodeLimit, "grant of coordinator slot %d: no epoch exists above %d", g.Slot, old.Epoch)
	}
	d.putCoordinator(&Coordinator{
		Slot: g.Slot, Holder: g.Holder, Incarnation: g.Incarnation, Epoch: old.Epoch + 1,
		GrantIndex: d.index, GrantedAt: at, GrantReason: g.Reason,
	})
	return old.Epoch + 1, nil
}
