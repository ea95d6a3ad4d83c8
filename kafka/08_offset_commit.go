package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
)

// OffsetCommit: v2-9
//
//   - The response is sent after the state machine has applied the offsets. From then on, no coordinator returns
//     older ones.
//   - The member must belong to the current generation (UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION, FENCED_INSTANCE_ID,
//     STALE_MEMBER_EPOCH). While the group waits for its assignments, the error is REBALANCE_IN_PROGRESS. A consumer
//     with manual assignment sends no generation, and may commit while the group has no members.
//   - Negative offsets are stored like others. kafkajs commits -1 or -2 to reset its position.
//   - The retention time of v2-4 is ignored. The cluster's setting applies, and offsets expire only in groups without
//     members.

func runOffsetCommit(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.OffsetCommitRequest)
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	commit := group.Commit{Group: req.Group,
		Claim: group.Claim{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation}}
	state, unready := c.server.metadata()
	// indexes maps each partition of the request to its position in commit.Offsets, or to -1 if it does not exist.
	var indexes []int
	for i := range req.Topics {
		t, known := state.ReadableTopicByName(req.Topics[i].Topic)
		for _, p := range req.Topics[i].Partitions {
			if !known || p.Partition < 0 || p.Partition >= t.Ranges {
				indexes = append(indexes, -1)
				continue
			}
			indexes = append(indexes, len(commit.Offsets))
			o := group.CommitOffset{Range: vtop.Range{Topic: t.ID, Index: p.Partition}, Offset: vtop.Offset(p.Offset),
				LeaderEpoch: vtop.Epoch(p.LeaderEpoch)}
			if p.Metadata != nil {
				o.Metadata = *p.Metadata
			}
			commit.Offsets = append(commit.Offsets, o)
		}
	}
	errs, err := c.commitOffsets(commit)
	for i := range req.Topics {
		rt := kmsg.NewOffsetCommitResponseTopic()
		rt.Topic = req.Topics[i].Topic
		for _, p := range req.Topics[i].Partitions {
			rp := kmsg.NewOffsetCommitResponseTopicPartition()
			rp.Partition = p.Partition
			own := err
			switch at := indexes[0]; {
			case own != nil:
			case at < 0:
				own = unlessUnready(unready, fmt.Errorf("%w: %s/%d", vtop.ErrUnknownRange, rt.Topic, p.Partition))
			default:
				own = errs[at]
			}
			indexes = indexes[1:]
			rp.ErrorCode = c.groupCode(own)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

func (c *call) commitOffsets(commit group.Commit) ([]error, error) {
	groups, err := c.node.Groups()
	if err != nil {
		return nil, err
	}
	return groups.Commit(c, commit)
}
