package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cluster/group"
)

// SyncGroup: v0-5
//
//   - The group leader sends the assignments, and the other members wait for theirs. The assignments are made durable
//     before any member receives one.
//   - A coordinator that is loading returns REBALANCE_IN_PROGRESS, and a replaced one NOT_COORDINATOR. Members then
//     rejoin.

func runSyncGroup(c *call, req *kmsg.SyncGroupRequest, resp *kmsg.SyncGroupResponse) {
	s := c.syncGroup(req)
	if errors.Is(s.Err, group.ErrLoading) {
		s.Err = refuse(kerr.RebalanceInProgress, s.Err.Error())
	}
	resp.ErrorCode = c.groupCode(s.Err)
	resp.MemberAssignment = s.Assignment
	if s.Err == nil {
		resp.ProtocolType, resp.Protocol = &s.ProtocolType, &s.Protocol
	}
}

func (c *call) syncGroup(req *kmsg.SyncGroupRequest) group.Synced {
	groups, err := c.coordinatorFor(req.Group)
	if err != nil {
		return group.Synced{Err: err}
	}
	return groups.Sync(c, group.Sync{
		Group: req.Group, Claim: group.Claim{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation},
		ProtocolType: req.ProtocolType, Protocol: req.Protocol, Assignments: req.GroupAssignment,
	})
}
