package fsm

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm/fsmpb"
)

// CreateTopic creates a topic and all its ranges in one entry.
//
//	op            5, since level 1
//	proposed by   any node, through the Raft leader; the proposer chooses the topic id and the placement
//	precondition  neither the name nor the id is in use; every node of the placement is registered and not gone
//	effect        creates ranges 0 to n-1 with one voter on each of their nodes, which are also the target. Replica ids
//	              are assigned here. Epochs begin above the highest one that any deleted topic has used
//	refused       CodeTopicExists; CodeUnknownNode; CodeNodeGone; CodeLimit; CodeConflict if the id was used before
//	a repeat      with the same id and name changes nothing and succeeds
type CreateTopic struct {
	ID     vtop.TopicID
	Name   string
	Config map[string]string
	// Ranges lists for each range the nodes of its voters, the preferred leader first.
	Ranges [][]vtop.NodeName
	// Factor is the replication factor. Set it if there are fewer nodes than that now; 0 means the number of nodes
	// listed.
	Factor int32
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64
}

// Op implements Command.
func (c *CreateTopic) Op() Op { return OpCreateTopic }

// Check implements Command.
func (c *CreateTopic) Check() error {
	var s shape
	s.uuid("topic id", c.ID)
	s.topicName(c.Name)
	s.must(c.Name != OffsetsTopic.Name && c.ID != OffsetsTopic.ID, "%s is an internal topic", OffsetsTopic.Name)
	s.config(c.Config)
	s.placement(c.Ranges)
	s.must(c.Factor >= 0, "replication factor %d is negative", c.Factor)
	s.atMost("replication factor", int(c.Factor), MaxReplicas)
	return s.err()
}

func (c *CreateTopic) encode() proto.Message {
	return &fsmpb.CreateTopic{
		Id: putUUID(c.ID), Name: c.Name, Config: putConfig(c.Config), Ranges: putPlacement(c.Ranges), Factor: c.Factor,
		At: c.At,
	}
}

func decodeCreateTopic(r *reader, p *fsmpb.CreateTopic) *CreateTopic {
	return &CreateTopic{
		ID: r.uuid(p.GetId()), Name: p.GetName(), Config: r.config(p.GetConfig()), Ranges: r.placement(p.GetRanges()),
		Factor: p.GetFactor(), At: p.GetAt(),
	}
}

func (c *CreateTopic) apply(t *tx) Outcome {
	if old, ok := t.s.TopicByName(c.Name); ok {
		if old.ID == c.ID {
			return Outcome{}
		}
		return Outcome{Refusal: refusef(CodeTopicExists, "topic %q already exists with id %s", c.Name, old.ID)}
	}
	if _, ok := t.s.Topic(c.ID); ok || t.s.Deleted(c.ID) {
		return Outcome{Refusal: refusef(CodeConflict, "topic id %s was used before: choose a new one", c.ID)}
	}
	if t.s.topics.Len() >= MaxTopics {
		return Outcome{Refusal: refusef(CodeLimit, "cannot create topic %q: %d topics exist, at most %d", c.Name,
			t.s.topics.Len(), MaxTopics)}
	}
	if r := t.admitsPlacement(c.Ranges); r != nil {
		return Outcome{Refusal: r}
	}
	topic := &Topic{
		ID: c.ID, Name: c.Name, Config: maps.Clone(c.Config), ConfigVersion: 1, Ranges: int32(len(c.Ranges)), CreatedAt: c.At,
	}
	t.putTopic(topic)
	t.s.names.Set(c.Name, c.ID)
	t.addRanges(c.ID, 0, c.Factor, c.Ranges)
	return Outcome{}
}
