package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// How the clients of a group wait until it has moved from the source of an import. Package imports has the rules.

// streamsAssignor is the protocol with which Kafka Streams joins a classic group.
const streamsAssignor = "stream"

// checkMoved refuses a request for offsets that the source still owns.
func (c *offsetReader) checkMoved(state *fsm.State, g *kmsg.OffsetFetchRequestGroup) error {
	id := g.Group
	for _, t := range g.Topics {
		name, known := topicRef{t.Topic, t.TopicID, c.frame.version >= 10}.nameIn(state)
		if !known || !c.frame.sees(acl.Topic, name) {
			continue
		}
		check := func(st *fsm.State) error { return imports.CheckMovedByName(st, id, name) }
		if err := c.groups.Early().Check(state, id, check); err != nil {
			return refuse(kerr.CoordinatorLoadInProgress, err.Error())
		}
	}
	return nil
}

// checkStreams keeps an application of Kafka Streams out of its group until its state is complete.
func checkStreams(state *fsm.State, groups *group.Coordinator, req *kmsg.JoinGroupRequest) error {
	if len(req.Protocols) == 0 || req.Protocols[0].Name != streamsAssignor {
		return nil
	}
	var subscription kmsg.ConsumerMemberMetadata
	_ = subscription.ReadFrom(req.Protocols[0].Metadata) // the coordinator accepts any bytes
	id, inputs := req.Group, subscription.Topics
	check := func(st *fsm.State) error { return imports.CheckStreams(st, id, inputs) }
	if err := groups.Early().Check(state, id, check); err != nil {
		return refuse(kerr.CoordinatorLoadInProgress, err.Error())
	}
	return nil
}
