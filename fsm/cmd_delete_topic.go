package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// DeleteTopic deletes a topic. A new topic of the same name gets another id.
//
//	op            6, since level 1
//	proposed by   any node, through the Raft leader
//	precondition  the topic exists
//	effect        removes the topic, its ranges, their segment catalogue, and the offsets that consumer groups have
//	              committed for it; cancels its repair jobs. A tombstone with the topic id remains: nodes delete
//	              directories only if they find one. Epochs of new topics begin above the highest one used here. The
//	              lease view refuses its ranges from now on. Open transactions lose its ranges and their pending offsets
//	              for it, and can still commit. Its due markers are removed
//	refused       CodeUnknownRange
//	a repeat      changes nothing and succeeds while the tombstone exists
type DeleteTopic struct {
	ID vtop.TopicID `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

func (c *DeleteTopic) check(s *shape) {
	s.uuid("topic id", c.ID)
}

func (c *DeleteTopic) apply(d *draft) Outcome {
	topic, ok := d.s.Topic(c.ID)
	if !ok {
		if d.s.Deleted(c.ID) {
			return Outcome{}
		}
		return Outcome{Refusal: refusef(CodeUnknownRange, "cannot delete topic: no topic has id %s", c.ID)}
	}
	for _, r := range slices.Collect(d.s.RangesOfTopic(c.ID)) {
		d.s.firstEpoch = max(d.s.firstEpoch, r.LastEpoch)
		d.deleteRange(r)
	}
	d.dropOffsetsOf(c.ID, c.At)
	d.dropTransactionsOf(c.ID)
	d.s.topics.Delete(topic)
	d.s.names.Delete(topic.Name)
	d.topics = true
	d.addTombstone(&Tombstone{Topic: c.ID, Name: topic.Name, Index: d.index, DeletedAt: c.At})
	return Outcome{}
}

// addTombstone adds a tombstone, and removes the oldest ones above the limit.
func (d *draft) addTombstone(stone *Tombstone) {
	d.s.tombstones.Set(stone)
	d.s.tombstonesByIndex.Set(stone.Index, stone.Topic)
	for d.s.tombstonesByIndex.Len() > MaxTombstones {
		_, id, _ := d.s.tombstonesByIndex.PopMin()
		d.s.tombstones.Delete(&Tombstone{Topic: id})
	}
}
