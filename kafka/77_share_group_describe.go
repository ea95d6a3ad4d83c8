package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// ShareGroupDescribe: v1
//
//   - As ConsumerGroupDescribe, for share groups. Any other group gets GROUP_ID_NOT_FOUND.

func runShareGroupDescribe(c *call, req *kmsg.ShareGroupDescribeRequest, resp *kmsg.ShareGroupDescribeResponse) {
	for _, id := range distinct(req.GroupIDs) {
		st := c.node.State()
		d, err := c.describeGroup(st, id)
		code, message := c.shareAnswer(inAdminGroup, id, err)
		rg := kmsg.ShareGroupDescribeResponseGroup{GroupID: id, ErrorCode: code, ErrorMessage: message,
			GroupState: d.State, GroupEpoch: d.Epoch, AssignmentEpoch: d.AssignmentEpoch, Assignor: d.Assignor,
			AuthorizedOperations: c.frame.operations(req.IncludeAuthorizedOperations && err == nil, acl.Group, id)}
		for _, m := range d.Members {
			rm := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.ID, RackID: orNil(m.Rack), MemberEpoch: m.Epoch,
				ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.Topics}
			for _, t := range assignmentOf(st, m.Assigned).TopicPartitions {
				rm.Assignment.TopicPartitions = append(rm.Assignment.TopicPartitions,
					kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: t.TopicID, Topic: t.Topic,
						Partitions: t.Partitions})
			}
			rg.Members = append(rg.Members, rm)
		}
		resp.Groups = append(resp.Groups, rg)
	}
}
