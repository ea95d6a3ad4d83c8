package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
)

// ConsumerGroupHeartbeat: v0-1
//
//   - A member's epoch and assignment are made durable before they are returned (KIP-848). From v1, members generate
//     their own ids.
//   - A member of a deleted group gets UNKNOWN_MEMBER_ID and rejoins. Kafka returns GROUP_ID_NOT_FOUND, which is
//     fatal for the Java client. vtop uses that code for a classic group that cannot be converted.
//   - While ACLs are enforced, a regular expression matches only the topics that the member may describe.
//   - The returned heartbeat interval is shorter while the member is waiting for a change.

func runConsumerGroupHeartbeat(c *call, req *kmsg.ConsumerGroupHeartbeatRequest,
	resp *kmsg.ConsumerGroupHeartbeatResponse) {
	a, err := c.consumerHeartbeat(req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.groupCode(err), c.server.text(err)
		return
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &a.MemberID, a.Epoch, int32(a.Interval.Milliseconds())
	if a.Assigned != nil {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		eachTopic(a.Assigned, func(id vtop.TopicID, indexes []int32) {
			resp.Assignment.Topics = append(resp.Assignment.Topics,
				kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: id, Partitions: indexes})
		})
	}
}

func (c *call) consumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) (group.ConsumerAnswer, error) {
	groups, err := c.coordinatorFor(req.Group)
	if err != nil {
		return group.ConsumerAnswer{}, err
	}
	for _, name := range req.SubscribedTopicNames {
		if err := c.frame.authorize(acl.Topic, name); err != nil {
			return group.ConsumerAnswer{}, err
		}
	}
	if req.Version >= 1 && req.MemberID == "" {
		return group.ConsumerAnswer{},
			fmt.Errorf("%w: member id is empty: from version 1, the client must generate it", group.ErrInvalidRequest)
	}
	h := group.ConsumerHeartbeat{
		Group: req.Group, MemberID: req.MemberID, Epoch: req.MemberEpoch, InstanceID: req.InstanceID, Rack: req.RackID,
		ClientID: validText(c.frame.client), ClientHost: c.clientHost(),
		Viewer:    c.viewer(),
		Rebalance: millis(req.RebalanceTimeoutMillis),
		Topics:    req.SubscribedTopicNames, Regex: req.SubscribedTopicRegex, Assignor: req.ServerAssignor,
	}
	if req.Topics != nil {
		h.Owned = []vtop.Range{}
	}
	for i := range req.Topics {
		for _, index := range req.Topics[i].Partitions {
			h.Owned = append(h.Owned, vtop.Range{Topic: req.Topics[i].TopicID, Index: index})
		}
	}
	return groups.ConsumerHeartbeat(c, h)
}

// eachTopic calls fn once for each topic, with the indexes of its ranges. The ranges must be sorted.
func eachTopic(ranges []vtop.Range, fn func(vtop.TopicID, []int32)) {
	for len(ranges) > 0 {
		n := 0
		var indexes []int32
		for n < len(ranges) && ranges[n].Topic == ranges[0].Topic {
			indexes = append(indexes, ranges[n].Index)
			n++
		}
		fn(ranges[0].Topic, indexes)
		ranges = ranges[n:]
	}
}
