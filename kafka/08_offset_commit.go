package kafka

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// OffsetCommit: v2-10
//
//   - The response is sent after the state machine has applied the offsets. From then on, no coordinator returns
//     older ones.
//   - The member must belong to the current generation (UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION, FENCED_INSTANCE_ID,
//     STALE_MEMBER_EPOCH). While the group waits for its assignments, the error is REBALANCE_IN_PROGRESS. A consumer
//     with manual assignment sends no generation, and may commit while the group has no members.
//   - A member of a group that does not exist gets GROUP_ID_NOT_FOUND, or ILLEGAL_GENERATION before v9.
//   - A range that is unknown or forbidden gets its own error, whatever the coordinator says about the others.
//   - Under overload, all offsets get COORDINATOR_LOAD_IN_PROGRESS, and none is stored (overload.go).
//   - v10 refers to topics by id. An unknown one gets UNKNOWN_TOPIC_ID.
//   - Without a member, a leader epoch from before the range's first one is not stored (foreign_epochs.go).
//   - A group that has not moved from the source of an imported topic gets POLICY_VIOLATION.
//   - Negative offsets are stored like others. kafkajs commits -1 or -2 to reset its position.
//   - The retention time of v2-4 is ignored. The cluster's setting applies.

func runOffsetCommit(c *call, req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	var size commitSize
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			size.add(p.Metadata)
		}
	}
	groups, refused := c.coordinatorFor(req.Group)
	if refused == nil {
		done, err := c.admitCommit(groups, req.Group, size)
		if err != nil {
			refuseOffsets(req, resp, c.groupCode(err))
			return
		}
		defer done()
	}
	commit := group.Commit{Group: req.Group, Offsets: make([]fsm.GroupOffset, 0, size.offsets),
		Claim: group.Claim{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation}}
	state, unready := c.server.metadata()
	byID := req.Version >= 10
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if r, err := c.findRangeOf(state, unready, topicRef{t.Topic, t.TopicID, byID}, p.Partition); err == nil {
				commit.Offsets = append(commit.Offsets, offsetToCommit(r, p.Offset, p.LeaderEpoch, p.Metadata))
			}
		}
	}
	dropForeignEpochs(state, commit)
	var errs []error // one for each range that exists
	var err error
	if refused == nil && len(commit.Offsets) > 0 {
		errs, err = groups.Commit(c, commit)
		c.frame.conn.groups.auditCommit(c.frame, state, commit, errs, err)
	}
	if req.Version >= 9 && errors.Is(err, group.ErrGroupNotFound) {
		err = refuse(kerr.GroupIDNotFound, err.Error())
	}
	for _, t := range req.Topics {
		rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID,
			Partitions: make([]kmsg.OffsetCommitResponseTopicPartition, 0, len(t.Partitions))}
		for _, p := range t.Partitions {
			_, rangeErr := c.findRangeOf(state, unready, topicRef{t.Topic, t.TopicID, byID}, p.Partition)
			if refused == nil && err == nil && rangeErr == nil {
				rangeErr, errs = errs[0], errs[1:]
			}
			rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition,
				ErrorCode: c.groupCode(cmp.Or(refused, rangeErr, err))})
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

// refuseOffsets gives all offsets one code.
func refuseOffsets(req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, code int16) {
	for _, t := range req.Topics {
		ranges := make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			ranges[i].Partition, ranges[i].ErrorCode = p.Partition, code
		}
		resp.Topics = append(resp.Topics,
			kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: ranges})
	}
}

func offsetToCommit(r vtop.Range, offset int64, leaderEpoch int32, metadata *string) fsm.GroupOffset {
	o := fsm.GroupOffset{Range: r, Offset: vtop.Offset(offset), LeaderEpoch: vtop.Epoch(leaderEpoch)}
	if metadata != nil {
		o.Metadata = *metadata
	}
	return o
}
