package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// CreateRanges adds ranges to a topic.
//
//	op            7, since level 1
//	proposed by   any node, through the Raft leader
//	precondition  the topic has Expected ranges, and is not imported
//	effect        creates ranges Expected to Expected+len(Ranges)-1 as CreateTopic does, with the replication factor of
//	              range 0. Share groups with progress for the topic begin at their offset 0
//	refused       CodeUnknownRange; CodeConflict if the topic has another number of ranges; CodeProtected; the codes of
//	              CreateTopic
//	a repeat      is refused with CodeConflict, which reports the present number of ranges
type CreateRanges struct {
	Topic    vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Expected int32        `cbor:"2,keyasint,omitempty"`
	// Ranges lists for each new range the nodes of its voters, the preferred leader first.
	Ranges [][]vtop.NodeName `cbor:"3,keyasint,omitempty"`
}

func (c *CreateRanges) check(s *shape) {
	s.uuid("topic id", c.Topic)
	s.must(c.Expected > 0, "expected number of ranges %d", c.Expected)
	s.placement(c.Ranges)
}

func (c *CreateRanges) apply(d *draft) Outcome {
	old, refusal := d.topic(c.Topic)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if old.Source != nil {
		return Outcome{Refusal: refusef(CodeProtected, "topic %q is imported: add the ranges at its source", old.Name)}
	}
	if old.Ranges != c.Expected {
		return Outcome{Refusal: refusef(CodeConflict, "topic %q has %s, expected %d", old.Name,
			phrase.Counted(old.Ranges, "range"), c.Expected)}
	}
	if n := int(old.Ranges) + len(c.Ranges); n > MaxRangesPerTopic {
		return Outcome{Refusal: refusef(CodeLimit, "topic %q would have %d ranges, at most %d", old.Name, n,
			MaxRangesPerTopic)}
	}
	if r := d.admitsPlacement(c.Ranges); r != nil {
		return Outcome{Refusal: r}
	}
	if r := shareNewRanges(d, old.ID, old.Ranges, len(c.Ranges)); r != nil {
		return Outcome{Refusal: r}
	}
	topic := *old
	topic.Ranges += int32(len(c.Ranges))
	d.putTopic(&topic)
	first, _ := d.s.Range(vtop.Range{Topic: c.Topic})
	d.addRanges(c.Topic, old.Ranges, first.Factor, c.Ranges)
	return Outcome{}
}
