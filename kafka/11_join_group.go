package kafka

import (
	"bytes"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cluster/group"
)

// JoinGroup: v0-9
//
//   - The request waits for the group's next generation, which starts when all members have joined or timed out. The
//     first members of an empty group wait briefly for others. A member whose connection closes is no longer waited
//     for.
//   - From v4, a new member first receives its id with MEMBER_ID_REQUIRED, unless it is a static member (v5).
//   - A generation is made durable before it is returned, so no coordinator can reuse its number.
//   - v0 has no rebalance timeout, so the session timeout is used.
//   - Kafka Streams gets COORDINATOR_LOAD_IN_PROGRESS while an import copies its state (early_groups.go).

func runJoinGroup(c *call, req *kmsg.JoinGroupRequest, resp *kmsg.JoinGroupResponse) {
	j := c.joinGroup(req)
	resp.ErrorCode, resp.Generation, resp.MemberID = c.groupCode(j.Err), j.Generation, j.MemberID
	if errors.Is(j.Err, group.ErrMemberIDRequired) {
		c.frame.succeeded = true // a step of the protocol, not a failure
	}
	resp.ProtocolType, resp.Protocol = &j.ProtocolType, &j.Protocol
	if j.Err != nil && req.Version >= 7 {
		resp.ProtocolType, resp.Protocol = nil, nil
	}
	resp.LeaderID, resp.SkipAssignment, resp.Members = j.Leader, j.SkipAssignment, j.Members
}

func (c *call) joinGroup(req *kmsg.JoinGroupRequest) group.Joined {
	groups, err := c.coordinatorFor(req.Group)
	if err == nil {
		err = checkStreams(c.node.State(), groups, req)
	}
	if err != nil {
		return group.Joined{Err: err, Generation: -1, MemberID: req.MemberID}
	}
	rebalance := req.RebalanceTimeoutMillis
	if req.Version < 1 || rebalance < 0 {
		rebalance = req.SessionTimeoutMillis
	}
	j := group.Join{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID,
		ClientID: validText(c.frame.client), ClientHost: c.clientHost(), Viewer: c.viewer(),
		Session: millis(req.SessionTimeoutMillis), Rebalance: millis(rebalance), ProtocolType: req.ProtocolType,
		NeedsID: req.Version >= 4, SkipsAssignment: req.Version >= 9,
	}
	for _, p := range req.Protocols {
		// Copy the metadata, because the frame's buffer is reused.
		j.Protocols = append(j.Protocols, group.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	return groups.Join(c, j)
}

func millis(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
