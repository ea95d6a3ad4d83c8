package fsm

import "github.com/vtop-log/vtop"

// DropClaim removes a pending claim to a node name.
//
//	op            30, since level 1
//	proposed by   the Raft leader, when the process that made the claim has not answered for a while
//	precondition  none
//	effect        the claim of Storage is removed. If its process is running after all, it claims the name again with
//	              its next request to join
//	refused       CodeUnknownNode
//	a repeat      changes nothing and succeeds
type DropClaim struct {
	Name vtop.NodeName `cbor:"1,keyasint,omitempty"`
	// Storage is the data directory that made the claim.
	Storage vtop.StorageID `cbor:"2,keyasint,omitempty"`
}

func (c *DropClaim) check(s *shape) {
	s.node(c.Name)
	s.uuid("storage id", c.Storage)
}

func (c *DropClaim) apply(d *draft) Outcome {
	old, known := d.s.Node(c.Name)
	if !known {
		return Outcome{Refusal: refusef(CodeUnknownNode, "cannot drop the claim: no node %q is registered", c.Name)}
	}
	if old.Pending == nil || old.Pending.Storage != c.Storage {
		return Outcome{}
	}
	n := *old
	n.Pending = nil
	d.putNode(&n)
	return Outcome{}
}
