package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
)

// DescribeGroups: v0-6
//
//   - Only the group's coordinator describes it. Other nodes return NOT_COORDINATOR.
//   - As in Kafka, an unknown group has the state "Dead", and up to v5 no error. A group that uses the consumer
//     protocol counts as unknown; see ConsumerGroupDescribe.
//   - Member metadata and assignments are included only while the group is stable.

func runDescribeGroups(c *call, req *kmsg.DescribeGroupsRequest, resp *kmsg.DescribeGroupsResponse) {
	size := 0
	for _, id := range distinct(req.Groups) {
		var rg kmsg.DescribeGroupsResponseGroup
		groups, err := c.coordinatorFor(id)
		if err == nil {
			rg, err = groups.Describe(c, id)
		}
		if errors.Is(err, group.ErrGroupNotFound) {
			rg.State = "Dead"
			if req.Version < 6 {
				err = nil
			}
		}
		rg.Group = id
		rg.AuthorizedOperations = c.frame.operations(req.IncludeAuthorizedOperations && err == nil, acl.Group, id)
		rg.ErrorCode, rg.ErrorMessage = c.groupCode(err), c.server.text(err)
		resp.Groups = append(resp.Groups, rg)
		for i := range rg.Members {
			size += len(rg.Members[i].ProtocolMetadata) + len(rg.Members[i].MemberAssignment)
		}
	}
	c.reserve(size * encodingCost)
}
