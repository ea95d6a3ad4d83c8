package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cluster/group"
)

// LeaveGroup: v0-5
//
//   - Removes members immediately: one up to v2, several from v3. A member is identified by its member id, or by its
//     instance id when an operator removes a static member. Both group protocols are supported.
//   - The response is sent when the resulting change to the group is durable.

func runLeaveGroup(c *call, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) {
	if req.Version < 3 {
		req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	var leavers []group.Leaver
	for _, m := range req.Members {
		leavers = append(leavers, group.Leaver{MemberID: m.MemberID, InstanceID: m.InstanceID})
	}
	var errs []error
	groups, err := c.coordinatorFor(req.Group)
	if err == nil {
		errs, err = groups.Leave(c, req.Group, leavers)
		c.frame.conn.groups.auditLeave(c.frame, req.Group, leavers, errs, err)
	}
	switch {
	case err != nil:
		resp.ErrorCode = c.groupCode(err)
	case req.Version < 3:
		resp.ErrorCode = c.groupCode(errs[0])
	default:
		for i, l := range leavers {
			resp.Members = append(resp.Members,
				kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: c.groupCode(errs[i])})
		}
	}
}
