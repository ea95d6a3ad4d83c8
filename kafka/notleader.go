package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// catchUp applies all metadata that was committed before the call. A client may learn about a new leader or topic
// from another node before this node does. So the handlers call catchUp once before they report that this node
// does not lead or know a range; a wrong error would cost the client a backoff. It fails if the Raft leader does not
// respond within Config.LeaderWait.
func (s *Server) catchUp(ctx context.Context) error {
	if s.cfg.LeaderWait == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.LeaderWait)
	defer cancel()
	return s.node.CatchUp(ctx)
}

// leaderComing reports whether a range that this node does not lead may have a leader soon. That is the case if this
// node was just granted the lease, or if the range lost its leader in the last few seconds.
func (s *Server) leaderComing(r vtop.Range) bool {
	v := viewOf(s.node)
	rg, ok := v.state.Range(r)
	if !ok {
		return false
	}
	if _, led := v.leader(rg); led {
		return rg.Lease.Holder == s.node.Self()
	}
	return s.leaders.fresh(rg, time.Now())
}

// hintLeader adds the current leader to an error response (KIP-951), which saves the client a Metadata request.
func (c *conn) hintLeader(resp *kmsg.ProduceResponse, rp *kmsg.ProduceResponseTopicPartition, r vtop.Range) {
	if !carriesLeaderHint(rp.ErrorCode) {
		return
	}
	v := c.view()
	hint, ok := v.hint(r, rp.ErrorCode)
	if !ok {
		return
	}
	rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = hint.leader, hint.epoch
	for _, b := range resp.Brokers {
		if b.NodeID == hint.leader {
			return
		}
	}
	if b, ok := v.broker(hint.leader); ok {
		rb := kmsg.NewProduceResponseBroker()
		rb.NodeID, rb.Host, rb.Port, rb.Rack = b.id, b.host, b.port, b.rack
		resp.Brokers = append(resp.Brokers, rb)
	}
}

// leaderHint is the broker id and epoch of a range's leader.
type leaderHint struct{ leader, epoch int32 }

// carriesLeaderHint reports whether a response with this error code includes the current leader.
func carriesLeaderHint(code int16) bool {
	return code == kerr.NotLeaderForPartition.Code || code == kerr.FencedLeaderEpoch.Code
}

// hint returns the leader to send with an error code. It returns false if the leader is unknown, or if
// NOT_LEADER_OR_FOLLOWER would point the client back to this node.
func (v *view) hint(r vtop.Range, code int16) (leaderHint, bool) {
	rg, ok := v.state.Range(r)
	if !ok || rg.Lease.Holder == v.node.Self() && code == kerr.NotLeaderForPartition.Code {
		return leaderHint{}, false
	}
	id, ok := v.leader(rg)
	return leaderHint{id, int32(rg.LastEpoch)}, ok
}

// catchUpForChange is for requests that derive a change from the current metadata: the client may have made its last
// change through another node. If the Raft leader does not respond in time, they use the local metadata.
func (c *call) catchUpForChange() { _ = c.server.catchUp(c) }
