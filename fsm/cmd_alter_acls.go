package fsm

import (
	"slices"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// AlterACLs removes and adds ACLs in one step.
//
//	op            37, since level 1
//	proposed by   any node for a client or an operator
//	precondition  none
//	effect        removes the entries of Remove that exist, then adds those of Add that don't
//	refused       CodeLimit (MaxACLs); CodeLevel for a subnet below level 2
//	a repeat      changes nothing
type AlterACLs struct {
	Remove []acl.Entry `cbor:"1,keyasint,omitempty"`
	Add    []acl.Entry `cbor:"2,keyasint,omitempty"`
}

func (c *AlterACLs) check(s *shape) {
	s.items(len(c.Remove) + len(c.Add))
	for _, list := range [][]acl.Entry{c.Remove, c.Add} {
		for _, e := range list {
			s.valid(e.Check())
		}
	}
}

func (c *AlterACLs) checkValues(level Level) error {
	if slices.ContainsFunc(c.Add, acl.Entry.ForSubnet) || slices.ContainsFunc(c.Remove, acl.Entry.ForSubnet) {
		return feature.Require(feature.SubnetACLs, level, "an ACL for a subnet")
	}
	return nil
}

func (c *AlterACLs) apply(d *draft) Outcome {
	before := d.s.access
	set := d.changeAccess().acls
	for _, e := range c.Remove {
		set.Remove(e)
	}
	for _, e := range c.Add {
		set.Add(e)
	}
	if set.Len() > MaxACLs {
		d.s.access = before
		return Outcome{Refusal: refusef(CodeLimit, "%d ACLs would exist, at most %d: remove some, or use prefixes",
			set.Len(), MaxACLs)}
	}
	return Outcome{}
}
