package fsm

import "github.com/vtop-log/vtop"

// UpdateNode changes a node's addresses, its rack, its silence, or the state that an operator has chosen for it.
//
//	op            4, since level 1
//	proposed by   the node (addresses, rack), the controller (silence) or an operator (state)
//	precondition  Incarnation is the registered one, or 0 for any, so that the change also applies after a restart
//	effect        sets each field that is not nil. If the node becomes gone, repair jobs to it fail, and its coordinator
//	              slots have no holder any more
//	refused       CodeUnknownNode; CodeStaleIncarnation; CodeConflict: a node that still has replicas cannot become
//	              gone; a node that is gone cannot become active if its data directory is now registered under another
//	              name
//	a repeat      changes nothing and succeeds
type UpdateNode struct {
	Name        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"2,keyasint,omitempty"`
	Addresses   *Addresses       `cbor:"3,keyasint,omitempty"`
	Rack        *string          `cbor:"4,keyasint,omitempty"`
	// State 0 leaves the state as it is.
	State NodeState `cbor:"5,keyasint,omitempty"`
	// SilentSince is the new value of Node.SilentSince. The node's next registration sets that to 0.
	SilentSince *int64 `cbor:"6,keyasint,omitempty" since:"silent-since"`
	// MoreKafka is the new value of Node.MoreKafka.
	MoreKafka *string `cbor:"7,keyasint,omitempty" since:"kafka-listeners"`
}

func (c *UpdateNode) check(s *shape) {
	if c.MoreKafka != nil {
		s.utf8("the Kafka addresses", *c.MoreKafka, MaxValue)
	}
	s.node(c.Name)
	if c.Addresses != nil {
		s.addresses(*c.Addresses)
	}
	if c.Rack != nil {
		s.utf8("rack", *c.Rack, MaxName)
	}
	s.must(c.State <= NodeGone, "node state %d", c.State)
}

func (c *UpdateNode) apply(d *draft) Outcome {
	old, refusal := d.node(c.Name, c.Incarnation)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if c.State == NodeGone && old.State != NodeGone {
		for r := range d.s.RangesOf(c.Name) {
			return Outcome{Refusal: refusef(CodeConflict,
				"cannot remove node %q: it still has a replica of %s; move its replicas first",
				c.Name, d.s.RangeName(r.ID))}
		}
		d.endRepairsTo(c.Name)
		d.endCoordinators(c.Name)
	}
	if old.State == NodeGone && c.State != 0 && c.State != NodeGone {
		if refusal := d.identityTaken(c.Name, old.Identity); refusal != nil {
			return Outcome{Refusal: refusal}
		}
	}
	n := *old
	if c.Addresses != nil {
		n.Addresses = *c.Addresses
	}
	if c.Rack != nil {
		n.Rack = *c.Rack
	}
	if c.State != 0 {
		n.State = c.State
	}
	if c.SilentSince != nil {
		n.SilentSince = *c.SilentSince
	}
	if c.MoreKafka != nil {
		n.MoreKafka = *c.MoreKafka
	}
	d.putNode(&n)
	return Outcome{}
}
