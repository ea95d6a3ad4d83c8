package fsm

import (
	"math"

	"github.com/vtop-log/vtop"
)

// AllocateProducerIDs gives a node a block of producer ids.
//
//	op            17, since level 1
//	proposed by   any node, through the Raft leader
//	precondition  Incarnation is the registered one
//	effect        the outcome contains a block of ids that is never allocated again
//	refused       CodeUnknownNode; CodeStaleIncarnation; CodeLimit
//	a repeat      allocates another block; the first one stays unused
type AllocateProducerIDs struct {
	Node        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"2,keyasint,omitempty"`
	// Count is 1…MaxProducerBlock.
	Count int32 `cbor:"3,keyasint,omitempty"`
}

func (c *AllocateProducerIDs) check(s *shape) {
	s.node(c.Node)
	s.must(c.Incarnation > 0, "incarnation is 0")
	s.must(c.Count > 0, "count %d", c.Count)
	s.atMost("producer ids", int(c.Count), MaxProducerBlock)
}

func (c *AllocateProducerIDs) apply(d *draft) Outcome {
	if _, refusal := d.node(c.Node, c.Incarnation); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	first := d.s.nextProducerID
	if first > math.MaxInt64-int64(c.Count) {
		return Outcome{Refusal: refusef(CodeLimit, "cannot allocate %d producer ids: %d is the next free one", c.Count,
			first)}
	}
	d.s.nextProducerID += int64(c.Count)
	return Outcome{ProducerIDs: ProducerBlock{First: first, Count: c.Count}}
}
