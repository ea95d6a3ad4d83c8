package fsm

import (
	"cmp"
	"maps"

	"github.com/vtop-log/vtop"
)

// CreateTopic creates a topic and all its ranges in one entry.
//
//	op            5, since level 1
//	proposed by   any node, through the Raft leader; the proposer chooses the topic id and the placement
//	precondition  neither the name nor the id is in use; every node of the placement is registered and not gone
//	effect        creates ranges 0 to n-1 with one voter on each of their nodes, which are also the target. Replica ids
//	              are assigned here. Epochs begin above the highest one that any deleted topic has used. From
//	              level 16, the share groups that subscribe to the name begin at offset 0, and from level 18 those
//	              that await it
//	refused       CodeTopicExists; CodeUnknownNode; CodeNodeGone; CodeLimit; CodeConflict if the id was used before
//	a repeat      with the same id and name changes nothing and succeeds
type CreateTopic struct {
	ID     vtop.TopicID      `cbor:"1,keyasint,omitempty"`
	Name   string            `cbor:"2,keyasint,omitempty"`
	Config map[string]string `cbor:"3,keyasint,omitempty"`
	// Ranges lists for each range the nodes of its voters, the preferred leader first.
	Ranges [][]vtop.NodeName `cbor:"4,keyasint,omitempty"`
	// Factor is the replication factor. Set it if there are fewer nodes than that now; 0 means the number of nodes
	// listed.
	Factor int32 `cbor:"5,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"6,keyasint,omitempty"`
}

func (c *CreateTopic) check(s *shape) {
	s.uuid("topic id", c.ID)
	s.topicName(c.Name)
	s.must(c.Name != OffsetsTopic.Name && c.ID != OffsetsTopic.ID, "%s is an internal topic", OffsetsTopic.Name)
	s.config(c.Config)
	s.placement(c.Ranges)
	s.must(c.Factor >= 0, "replication factor %d is negative", c.Factor)
	s.atMost("replication factor", int(c.Factor), MaxReplicas)
}

func (c *CreateTopic) apply(d *draft) Outcome {
	if old, ok := d.s.TopicByName(c.Name); ok && old.ID == c.ID {
		return Outcome{}
	}
	if r := cmp.Or(d.s.nameFree(c.Name), d.s.idFree(c.ID), d.s.admitsTopics(1), d.admitsPlacement(c.Ranges)); r != nil {
		return Outcome{Refusal: r}
	}
	if r := shareNewTopic(d, c.ID, c.Name, len(c.Ranges)); r != nil {
		return Outcome{Refusal: r}
	}
	topic := &Topic{
		ID: c.ID, Name: c.Name, Config: maps.Clone(c.Config), ConfigVersion: 1, Ranges: int32(len(c.Ranges)), CreatedAt: c.At,
	}
	d.putTopic(topic)
	d.s.names.Set(c.Name, c.ID)
	d.addRanges(c.ID, 0, c.Factor, c.Ranges)
	return Outcome{}
}

// idFree refuses an id that a topic has, has had, or gets from the running restore.
func (s *State) idFree(id vtop.TopicID) *Refusal {
	if _, ok := s.Topic(id); ok || s.Deleted(id) || s.restore.Copies(id) {
		return refusef(CodeConflict, "topic id %s was used before: choose a new one", id)
	}
	return nil
}

// admitsTopics refuses more topics than the limit allows.
func (t *topicTables) admitsTopics(more int) *Refusal {
	if n := t.topics.Len() + more; n > MaxTopics {
		return refusef(CodeLimit, "cannot create the topic: there would be %d topics, at most %d", n, MaxTopics)
	}
	return nil
}
