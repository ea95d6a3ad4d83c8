package fsm

import "github.com/vtop-log/vtop"

// FillHoles starts repair jobs that replace damaged sealed segments of voters. The replicas stay voters meanwhile.
//
//	op            19, since level 1
//	proposed by   the node that found the damage, or any node for an operator
//	precondition  per item: the range exists; the node has a voter of it that can vote, and so has at least one other
//	              node; for OriginHeal, healing is not paused
//	effect        per item: creates a repair job. The node itself knows which segments are damaged. If a job for that
//	              range and node is already active, the outcome reports that one, with Existing set
//	refused       per item: CodeUnknownRange; CodeUnknownReplica; CodeNoSource; CodeConflict (paused); CodeLimit
//	              (MaxActiveRepairs)
//	a repeat      changes nothing and returns the same ids while the jobs are active
type FillHoles struct {
	Items    []NodeRange `cbor:"1,keyasint,omitempty"`
	Transfer `cbor:"2,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"3,keyasint,omitempty"`
}

// NodeRange identifies the replica of a range on a node.
type NodeRange struct {
	Range vtop.Range    `cbor:"1,keyasint,omitempty"`
	Node  vtop.NodeName `cbor:"2,keyasint,omitempty"`
}

func (c *FillHoles) check(s *shape) {
	s.items(len(c.Items))
	for _, e := range c.Items {
		s.rangeID(e.Range)
		s.node(e.Node)
	}
	s.transfer(c.Transfer)
}

func (c *FillHoles) apply(d *draft) Outcome {
	return eachItem(c.Items, func(e NodeRange) Item {
		if job, ok := d.s.ActiveRepair(e.Range, e.Node); ok {
			return Item{Range: e.Range, Repair: job.ID, Existing: true}
		}
		replica, refusal := c.admit(d, e)
		if refusal != nil {
			return Item{Range: e.Range, Refusal: refusal}
		}
		job := RepairJob{Range: e.Range, Destination: e.Node, Holes: true, Replica: replica, Transfer: c.Transfer,
			CreatedAt: c.At}
		return Item{Range: e.Range, Repair: d.beginRepair(job)}
	})
}

func (c *FillHoles) admit(d *draft, e NodeRange) (vtop.ReplicaID, *Refusal) {
	r, refusal := d.rangeOf(e.Range)
	if refusal != nil {
		return 0, refusal
	}
	rep, votes := r.VoterOn(e.Node)
	if !votes {
		return 0, refusef(CodeUnknownReplica,
			"node %q has no voter of %s that can vote: rebuild the whole replica instead", e.Node, d.s.RangeName(r.ID))
	}
	if refusal := c.Transfer.admit(d, r, 1); refusal != nil {
		return 0, refusal
	}
	return rep.ID, d.sourceFor(r, e.Node)
}
