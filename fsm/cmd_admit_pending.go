package fsm

import "github.com/vtop-log/vtop"

// AdmitPending gives a node name to another data directory, which has claimed it.
//
//	op            3, since level 1
//	proposed by   the Raft leader, for an operator's `node replace` or after heal.after
//	precondition  the claim is pending; no range has its last copy on the old owner (State.LastCopies), or AcceptLoss is
//	              set
//	effect        the data directory that made the claim gets the name and its broker id. Every replica of the old owner
//	              is marked lost (I10), and leases that depend on them end. If the node was gone, it becomes active
//	              again
//	refused       CodeUnknownNode; CodeConflict if the claim does not exist; CodeLastCopy
//	a repeat      changes nothing and succeeds while that data directory owns the name
type AdmitPending struct {
	Name vtop.NodeName `cbor:"1,keyasint,omitempty"`
	// Storage is the data directory that made the claim.
	Storage vtop.StorageID `cbor:"2,keyasint,omitempty"`
	Reason  string         `cbor:"3,keyasint,omitempty"`
	// AcceptLoss says that an operator has accepted the loss of the last copies. Healing never sets it.
	AcceptLoss bool `cbor:"4,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"5,keyasint,omitempty"`
}

func (c *AdmitPending) check(s *shape) {
	s.node(c.Name)
	s.uuid("storage id", c.Storage)
	s.text("reason", c.Reason)
}

func (c *AdmitPending) apply(d *draft) Outcome {
	refusal := c.admit(d)
	return Outcome{Refusal: refusal, Registration: d.registration(c.Name)}
}

func (c *AdmitPending) admit(d *draft) *Refusal {
	old, known := d.s.Node(c.Name)
	if !known {
		return refusef(CodeUnknownNode, "admit: no node %q is registered", c.Name)
	}
	if old.Storage == c.Storage {
		return nil
	}
	if old.Pending == nil || old.Pending.Storage != c.Storage {
		return refusef(CodeConflict, "admit: data directory %s does not claim the name %q", c.Storage, c.Name)
	}
	id := old.Pending.Identity
	if r := d.identityTaken(c.Name, id); r != nil {
		return r
	}
	if r := d.refuseLoss(c.Name); r != nil && !c.AcceptLoss {
		return r
	}
	d.replaceOwner(old, id, "replaced: "+c.Reason, c.At)
	return nil
}
