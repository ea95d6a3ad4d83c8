package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// DeleteTopic deletes a topic. A new topic of the same name gets another id.
//
//	op            6, since level 1
//	proposed by   any node, through the Raft leader
//	precondition  the topic exists. From level 7, it does not have the setting vtop.DeletionProtection
//	effect        removes the topic, its ranges, their segment catalogue, and the offsets that consumer groups have
//	              committed for it; cancels its repair jobs. A tombstone with the topic id remains: nodes delete
//	              directories only if they find one. Epochs of new topics begin above the highest one used here. The
//	              lease view refuses its ranges from now on. Open transactions lose its ranges and their pending offsets
//	              for it, and can still commit. Its due markers are removed.
//	              With Keep, the topic is hidden instead: it loses only its name, its offsets and its leases. From
//	              level 10, pending offsets stay. DropTopic does the rest. From level 18, the share groups with progress
//	              on it await its name
//	refused       CodeUnknownRange; CodeProtected
//	a repeat      changes nothing and succeeds while the topic is hidden, or the tombstone exists
type DeleteTopic struct {
	ID vtop.TopicID `cbor:"1,keyasint,omitempty"`
	// At is in Unix milliseconds by the proposer's clock. The wait of a hidden topic counts from it.
	At   int64 `cbor:"2,keyasint,omitempty"`
	Keep bool  `cbor:"3,keyasint,omitempty" since:"undelete"`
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
	switch {
	case topic.Hidden():
	case topic.isSet(vtop.DeletionProtection) && feature.Enabled(feature.DeletionProtection, d.s.cluster.Level):
		return Outcome{Refusal: refusef(CodeProtected, "topic %q is protected from deletion: first run vtopctl topic alter "+
			"%[1]s --config %s=false", topic.Name, vtop.DeletionProtection)}
	case c.Keep:
		awaitTopic(d, topic)
		d.hide(topic, c.At)
	default:
		awaitTopic(d, topic)
		d.removeTopic(topic, c.At, 0)
	}
	return Outcome{}
}

// removeTopic leaves only a tombstone. point is the id of a hidden topic's last point, or 0.
func (d *draft) removeTopic(topic *Topic, at int64, point uint64) {
	for _, r := range slices.Collect(d.s.RangesOfTopic(topic.ID)) {
		d.s.firstEpoch = max(d.s.firstEpoch, r.LastEpoch)
		d.deleteRange(r)
	}
	d.dropOffsetsOf(topic.ID, at)
	d.s.shares.drop(d.s.shares.OnTopic(topic.ID))
	d.dropTransactionsOf(topic.ID)
	d.s.moves.unstageTopic(topic.ID)
	d.s.topics.Delete(keyedTopic{id: topic.ID})
	d.s.names.Delete(topic.Name)
	d.topics = true
	stone := &Tombstone{Topic: topic.ID, Index: d.index, DeletedAt: at}
	if stone.Name, _ = FormerName(topic.Name); topic.Hidden() {
		stone.HiddenAt = topic.Deletion.Index
		if feature.Enabled(feature.FinalPointID, d.s.cluster.Level) {
			stone.Point, stone.NoPoint = point, point == 0
		}
	}
	d.addTombstone(stone)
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
