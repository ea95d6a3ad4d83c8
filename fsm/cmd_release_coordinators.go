package fsm

import "github.com/vtop-log/vtop"

// ReleaseCoordinators releases all coordinator slots that one process holds.
//
//	op            26, since level 1
//	proposed by   the holder, when it shuts down
//	precondition  none; slots that other processes hold are not affected
//	effect        the slots have no holder any more and keep their epochs. The outcome has one item for each
//	refused       never
//	a repeat      changes nothing and succeeds, with no items
type ReleaseCoordinators struct {
	Node        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"2,keyasint,omitempty"`
}

func (c *ReleaseCoordinators) check(s *shape) {
	s.node(c.Node)
	s.must(c.Incarnation > 0, "incarnation is 0")
}

func (c *ReleaseCoordinators) apply(d *draft) (out Outcome) {
	for held := range d.s.Coordinators() {
		if held.HeldBy(c.Node, c.Incarnation) {
			out.Items = append(out.Items, Item{Slot: held.Slot, Epoch: held.Epoch})
			d.putCoordinator(&Coordinator{Slot: held.Slot, Epoch: held.Epoch})
		}
	}
	return out
}
