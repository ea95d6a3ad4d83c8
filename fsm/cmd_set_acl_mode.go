package fsm

import "github.com/vtop-log/vtop/acl"

// SetACLMode turns the enforcement of ACLs on or off.
//
//	op            38, since level 1
//	proposed by   any node for an operator
//	precondition  none
//	effect        Access.Mode reports it until the next SetACLMode
//	refused       never
//	a repeat      changes nothing
type SetACLMode struct {
	Mode acl.Mode `cbor:"1,keyasint,omitempty"`
}

func (c *SetACLMode) check(s *shape) { s.aclMode(c.Mode) }

func (c *SetACLMode) apply(d *draft) Outcome {
	d.changeAccess().mode = c.Mode
	return Outcome{}
}
