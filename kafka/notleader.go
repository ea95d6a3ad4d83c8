package kafka

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// catchUp applies all metadata that was committed before the call. A client may learn about a new leader
// from another node before this node does. So the handlers call catchUp once before they report that this node
// does not lead a range; a wrong error would cost the client a backoff. It fails if the Raft leader does not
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
	v.moves = s.node
	rg, ok := v.state.Range(r)
	if _, moved := v.elsewhere(r); !ok || moved {
		return false
	}
	if _, led := v.leader(rg); led {
		return rg.Lease.Holder == s.node.Self()
	}
	return s.leaders.fresh(rg, time.Now())
}

// awaitLeading waits for the ranges of the request that this node may lead in a moment. Its results are those of
// Server.metadata.
func (c *call) awaitLeading(listed iter.Seq[namedRange]) (state *fsm.State, unready error) {
	state, unready = c.server.metadata()
	refuses := func(r vtop.Range) bool {
		_, err := c.node.StartOffset(r, vtop.AnyEpoch)
		return err != nil
	}
	ranges, all := c.listedRanges(state, listed)
	if unready == nil && !all {
		c.frame.refresh()
		state = c.node.State()
		ranges, _ = c.listedRanges(state, listed)
	}
	if unready != nil || !slices.ContainsFunc(ranges, refuses) {
		return state, unready
	}
	if all {
		unready = c.server.catchUp(c)
		ranges, _ = c.listedRanges(c.node.State(), listed)
	}
	for len(ranges) > 0 && time.Since(c.frame.at) < c.server.cfg.LeaderWait && !c.server.isDraining() {
		_, err := c.node.StartOffset(ranges[0], vtop.AnyEpoch)
		coming := errors.Is(err, vtop.ErrNotReady) || errors.Is(err, vtop.ErrNotLeader) && c.server.leaderComing(ranges[0])
		if !coming {
			ranges = ranges[1:]
		} else if wait.Sleep(c, roomPause) != nil {
			break
		}
	}
	return c.node.State(), unready
}

// listedRanges returns the ranges of a request that exist, and whether all of them do. It ignores the topics that the
// client may not describe.
func (c *call) listedRanges(state *fsm.State, listed iter.Seq[namedRange]) (ranges []vtop.Range, all bool) {
	all = true
	for r := range listed {
		if c.authorizeTopic(r.topic) != nil {
			continue
		}
		if topic, _ := state.ReadableTopicByName(r.topic); hasRange(topic, r.index) {
			ranges = append(ranges, vtop.Range{Topic: topic.ID, Index: r.index})
		} else {
			all = false
		}
	}
	return ranges, all
}

// hintLeader adds the current leader to an error response (KIP-951), which saves the client a Metadata request.
func (v *view) hintLeader(resp *kmsg.ProduceResponse, rp *kmsg.ProduceResponseTopicPartition, r vtop.Range) {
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
	if lease, moved := v.elsewhere(r); moved {
		rg = &fsm.Range{Lease: lease, LastEpoch: lease.Epoch}
	}
	if !ok || rg.Lease.Holder == v.node.Self() && code == kerr.NotLeaderForPartition.Code {
		return leaderHint{}, false
	}
	id, ok := v.leader(rg)
	return leaderHint{id, int32(rg.LastEpoch)}, ok
}
