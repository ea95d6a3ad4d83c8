package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
)

// ShareGroupHeartbeat: v1
//
//   - A member gets its ranges with its first response (KIP-932). Several members may have the same range.
//   - A group that has begun in any topic begins in an added one before the response.
//   - As for ConsumerGroupHeartbeat, a member of a deleted group gets UNKNOWN_MEMBER_ID and rejoins.
//   - The id of a consumer group that has members or offsets gets GROUP_ID_NOT_FOUND.
//   - At a limit of the group or the cluster, a member gets COORDINATOR_LOAD_IN_PROGRESS, and retries.

func runShareGroupHeartbeat(c *call, req *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse) {
	a, err := c.shareHeartbeat(req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.shareAnswer(inHeartbeat, req.GroupID, err)
		return
	}
	if len(req.SubscribedTopicNames) > 0 {
		c.server.shares.BeginSubscribed(c, req.GroupID)
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &a.MemberID, a.Epoch, int32(a.Interval.Milliseconds())
	if a.Assigned != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		eachTopic(a.Assigned, func(id vtop.TopicID, indexes []int32) {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: indexes})
		})
	}
}

func (c *call) shareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) (none group.ConsumerAnswer, _ error) {
	groups, err := c.coordinatorFor(req.GroupID)
	if err != nil {
		return none, err
	}
	if err := cmp.Or(c.checkShares(), checkShareMember(&req.GroupID, &req.MemberID)); err != nil {
		return none, err
	}
	for _, name := range req.SubscribedTopicNames {
		if err := c.frame.authorize(acl.Topic, name); err != nil {
			return none, err
		}
	}
	return groups.ShareHeartbeat(c, group.ConsumerHeartbeat{
		Group: req.GroupID, MemberID: req.MemberID, Epoch: req.MemberEpoch, Rack: req.RackID,
		ClientID: validText(c.frame.client), ClientHost: c.clientHost(), Viewer: c.viewer(), Topics: req.SubscribedTopicNames,
	})
}
