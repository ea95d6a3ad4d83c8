package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// ConsumerGroupDescribe: v0-1
//
//   - Only the group's coordinator describes it. An unknown or classic group gets GROUP_ID_NOT_FOUND, and tools then
//     fall back to DescribeGroups.
//   - A deleted topic that is still assigned to members is listed with its id but no name.

func runConsumerGroupDescribe(c *call, req *kmsg.ConsumerGroupDescribeRequest,
	resp *kmsg.ConsumerGroupDescribeResponse) {
	for _, id := range distinct(req.Groups) {
		rg := kmsg.NewConsumerGroupDescribeResponseGroup()
		st := c.node.State()
		d, err := c.describeGroup(st, id)
		if err != nil {
			rg.ErrorCode, rg.ErrorMessage = c.groupCode(err), c.server.text(err)
		}
		rg.Group = id
		rg.AuthorizedOperations = c.frame.operations(req.IncludeAuthorizedOperations && err == nil, acl.Group, id)
		rg.State, rg.Epoch, rg.AssignmentEpoch, rg.AssignorName = d.State, d.Epoch, d.AssignmentEpoch, d.Assignor
		for i := range d.Members {
			rg.Members = append(rg.Members, consumerMember(st, &d.Members[i]))
		}
		resp.Groups = append(resp.Groups, rg)
	}
}

// describeGroup describes a consumer or share group, unless the client may not describe its members' topics.
func (c *call) describeGroup(st *fsm.State, id string) (none group.ConsumerDescription, _ error) {
	groups, err := c.coordinatorFor(id)
	if err != nil {
		return none, err
	}
	var d group.ConsumerDescription
	if c.frame.api.key == kmsg.ShareGroupDescribe {
		d, err = groups.ShareDescribe(c, id)
	} else {
		d, err = groups.ConsumerDescribe(c, id)
	}
	for _, m := range d.Members {
		for _, r := range slices.Concat(m.Assigned, m.Target) {
			if t, ok := st.ReadableTopic(r.Topic); ok && c.authorizeTopic(t.Name) != nil {
				return none, c.authorizeTopic(t.Name)
			}
		}
	}
	return d, err
}

const (
	// The protocol that a member uses.
	classicMemberType  = 0
	consumerMemberType = 1
)

func consumerMember(st *fsm.State, m *group.ConsumerMemberDescription) kmsg.ConsumerGroupDescribeResponseGroupMember {
	rm := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	rm.MemberID, rm.ClientID, rm.ClientHost, rm.MemberEpoch, rm.MemberType = m.ID, m.ClientID, m.ClientHost, m.Epoch,
		consumerMemberType
	rm.InstanceID, rm.RackID, rm.SubscribedTopicRegex = orNil(m.InstanceID), orNil(m.Rack), orNil(m.Regex)
	if m.Classic {
		rm.MemberType = classicMemberType
	}
	rm.SubscribedTopics = m.Topics
	rm.Assignment, rm.TargetAssignment = assignmentOf(st, m.Assigned), assignmentOf(st, m.Target)
	return rm
}

func assignmentOf(st *fsm.State, ranges []vtop.Range) (a kmsg.Assignment) {
	eachTopic(ranges, func(id vtop.TopicID, indexes []int32) {
		tp := kmsg.NewAssignmentTopicPartition()
		tp.TopicID, tp.Partitions = id, indexes
		if t, ok := st.ReadableTopic(id); ok {
			tp.Topic = t.Name
		}
		a.TopicPartitions = append(a.TopicPartitions, tp)
	})
	return a
}

func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
