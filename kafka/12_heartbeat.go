package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cluster/group"
)

// Heartbeat: v0-4
//
//   - Keeps a member's session alive. REBALANCE_IN_PROGRESS asks the member to rejoin.
//   - As in Kafka, a heartbeat succeeds while the coordinator is loading. Clients would treat
//     COORDINATOR_LOAD_IN_PROGRESS as a failure here, and loading restarts the session timer anyway.

func runHeartbeat(c *call, req *kmsg.HeartbeatRequest, resp *kmsg.HeartbeatResponse) {
	groups, err := c.coordinatorFor(req.Group)
	if err == nil {
		err = groups.Heartbeat(c, req.Group,
			group.Claim{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation})
	}
	if errors.Is(err, group.ErrLoading) {
		err = nil
	}
	resp.ErrorCode = c.groupCode(err)
}
