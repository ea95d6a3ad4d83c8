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

// TxnOffsetCommit: v0-6
//
//   - It goes to the coordinator of the group. The offsets are pending until the transaction ends. An offset of the
//     same range that is sent later wins, with or without a transaction.
//   - From v3 it may name a member, which must belong to the current generation (KIP-447). A stale member epoch and an
//     unknown group get ILLEGAL_GENERATION. A request without a member is not checked.
//   - v5 adds the group to the transaction (KIP-890). Before, it needs AddOffsetsToTxn, and otherwise gets
//     INVALID_TXN_STATE, or TRANSACTION_ABORTABLE in v4.
//   - v6 refers to topics by id, and returns STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND like OffsetCommit (KIP-1319).
//   - A fenced producer gets INVALID_PRODUCER_EPOCH in all versions.
//   - A range that is unknown or forbidden gets its own error, whatever the coordinator says about the others.

func runTxnOffsetCommit(c *call, req *kmsg.TxnOffsetCommitRequest, resp *kmsg.TxnOffsetCommitResponse) {
	commit := group.Commit{Group: req.Group,
		Claim: group.Claim{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation}}
	refused := c.authorizeOffsets(req.TransactionalID, req.Group)
	state, unready := c.server.metadata()
	find := func(t kmsg.TxnOffsetCommitRequestTopic, index int32) (vtop.Range, error) {
		if refused != nil {
			return vtop.Range{}, refused
		}
		return c.findRangeOf(state, unready, topicRef{t.Topic, t.TopicID, req.Version >= 6}, index)
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if r, err := find(t, p.Partition); err == nil {
				commit.Offsets = append(commit.Offsets, offsetToCommit(r, p.Offset, p.LeaderEpoch, p.Metadata))
			}
		}
	}
	dropForeignEpochs(state, commit)
	errs, err := c.commitIn(writerOf(req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Version >= 5), commit)
	c.auditCommit(state, commit, errs, err)
	if req.Version >= 6 && errors.Is(err, group.ErrGroupNotFound) {
		err = refuse(kerr.GroupIDNotFound, err.Error())
	}
	for _, t := range req.Topics {
		rt := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			_, rangeErr := find(t, p.Partition)
			if err == nil && rangeErr == nil {
				rangeErr, errs = errs[0], errs[1:]
			}
			rt.Partitions = append(rt.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition,
				ErrorCode: c.transactionCode(cmp.Or(rangeErr, err))})
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

// commitIn returns one error for each offset, or one for all of them.
func (c *call) commitIn(w fsm.Writer, commit group.Commit) ([]error, error) {
	if len(commit.Offsets) == 0 {
		return nil, nil
	}
	if _, err := c.coordinatorOfProducer(w.ID); err != nil {
		return nil, err
	}
	groups, err := c.node.Groups()
	if err != nil {
		return nil, err
	}
	return groups.CommitIn(c, w, commit)
}
