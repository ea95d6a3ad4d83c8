package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// ElectLeaders: v0-2
//
//   - A preferred election (type 0) moves the lease to the preferred leader, which is the first replica in Metadata.
//     It returns ELECTION_NOT_NEEDED if that node already leads, and PREFERRED_LEADER_NOT_AVAILABLE with the reason
//     if it can't lead now.
//   - Unclean elections (type 1) are not supported: a replica that may lack acknowledged records never leads. A range
//     with a leader gets ELECTION_NOT_NEEDED. A range without one gets ELIGIBLE_LEADERS_NOT_AVAILABLE; use vtopctl
//     range recover instead.
//   - Null means all topics. That response omits the ranges that need no election.
//   - The response is sent when the lease is granted. The new leader starts serving shortly afterwards.

func runElectLeaders(c *call, req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) {
	refused := c.frame.authorizeCluster()
	if resp.ErrorCode, _ = c.adminAnswer(refused); refused != nil && req.Topics == nil {
		return
	}
	if req.ElectionType != 0 && req.ElectionType != 1 {
		resp.ErrorCode, _ = c.adminAnswer(refuse(kerr.InvalidRequest, "unknown election type"))
		return
	}
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	state := c.node.State()
	topics, all := req.Topics, req.Topics == nil
	if all {
		for t := range state.Topics() {
			rt := kmsg.NewElectLeadersRequestTopic()
			rt.Topic, rt.Partitions = t.Name, everyIndex(t)
			topics = append(topics, rt)
		}
	}
	for i := range topics {
		rt := kmsg.NewElectLeadersResponseTopic()
		rt.Topic = topics[i].Topic
		for _, index := range topics[i].Partitions {
			err := refused // v0 has no top-level error code
			if err == nil {
				err = c.elect(ctx, state, rt.Topic, index, req.ElectionType)
			}
			if all && errors.Is(err, errElectionNotNeeded) {
				continue
			}
			rp := kmsg.NewElectLeadersResponseTopicPartition()
			rp.Partition = index
			rp.ErrorCode, rp.ErrorMessage = c.adminAnswer(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		if len(rt.Partitions) > 0 || !all {
			resp.Topics = append(resp.Topics, rt)
		}
	}
}

var errElectionNotNeeded = refuse(kerr.ElectionNotNeeded, "the partition needs no leader election")

// elect moves the lease of one range to its preferred leader.
func (c *call) elect(ctx context.Context, state *fsm.State, topic string, index int32, kind int8) error {
	rg, err := rangeNamed(state, topic, index)
	if err != nil {
		return err
	}
	v := &view{state: state, node: c.node}
	_, led := v.leader(rg)
	switch {
	case kind == 1 && led:
		return errElectionNotNeeded
	case kind == 1:
		return refuse(kerr.EligibleLeadersNotAvailable,
			"no live replica is known to have all acknowledged records: start a node that has them, or "+
				"see 'vtopctl range recover'")
	case led && rg.Lease.Holder == rg.Target[0]:
		return errElectionNotNeeded
	}
	_, err = c.node.TransferLease(ctx, rg.ID, rg.Target[0])
	c.frame.changed(acl.Topic, topic, fmt.Sprintf("move the lease of %s/%d to %s", topic, index, rg.Target[0]), err)
	return electionError(err)
}

// electionError maps a failed lease transfer to an election error. Errors from other nodes arrive as text only.
func electionError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, vtop.ErrNotReady), errors.Is(err, vtop.ErrTimeout), errors.Is(err, vtop.ErrUnknownRange),
		errors.Is(err, vtop.ErrOverloaded), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return err
	}
	return refuse(kerr.PreferredLeaderNotAvailable, err.Error())
}

// rangeNamed finds a range by its topic's name.
func rangeNamed(state *fsm.State, topic string, index int32) (*fsm.Range, error) {
	if t, ok := state.TopicByName(topic); ok {
		if rg, ok := state.Range(vtop.Range{Topic: t.ID, Index: index}); ok {
			return rg, nil
		}
	}
	return nil, fmt.Errorf("%w: %s/%d", vtop.ErrUnknownRange, topic, index)
}

func everyIndex(t *fsm.Topic) []int32 {
	out := make([]int32, t.Ranges)
	for i := range out {
		out[i] = int32(i)
	}
	return out
}
