package kafka

import (
	"cmp"
	"errors"
	"slices"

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
//   - Up to v5, an offset of a deleted topic gets ILLEGAL_GENERATION if the name was taken again during the
//     transaction, and an undelete is possible. Kafka stores it for the new topic.

func runTxnOffsetCommit(c *call, req *kmsg.TxnOffsetCommitRequest, resp *kmsg.TxnOffsetCommitResponse) {
	commit := group.Commit{Group: req.Group,
		Claim: group.Claim{MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation}}
	refused := c.authorizeOffsets(req.TransactionalID, req.Group)
	if groups, err := c.node.Groups(); refused == nil && err == nil {
		done, err := c.admitCommit(groups, req.Group, sizeOfTxnCommit(req))
		if err != nil {
			refuseTxnOffsets(req, resp, c.transactionCode(err))
			return
		}
		defer done()
	}
	state, unready := c.server.metadata()
	replaced := replacedTopics(state, req)
	find := func(t kmsg.TxnOffsetCommitRequestTopic, index int32) (vtop.Range, error) {
		if refused != nil {
			return vtop.Range{}, refused
		}
		r, err := c.findRangeOf(state, unready, topicRef{t.Topic, t.TopicID, req.Version >= 6}, index)
		if err == nil && replaced[r.Topic] {
			err = errTopicReplaced
		}
		return r, err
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
	c.frame.conn.groups.auditCommit(c.frame, state, commit, errs, err)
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

func sizeOfTxnCommit(req *kmsg.TxnOffsetCommitRequest) (size commitSize) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			size.add(p.Metadata)
		}
	}
	return size
}

// refuseTxnOffsets gives all offsets one code.
func refuseTxnOffsets(req *kmsg.TxnOffsetCommitRequest, resp *kmsg.TxnOffsetCommitResponse, code int16) {
	for _, t := range req.Topics {
		ranges := make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			ranges[i].Partition, ranges[i].ErrorCode = p.Partition, code
		}
		resp.Topics = append(resp.Topics,
			kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: ranges})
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

// errTopicReplaced has a code on which every client aborts the transaction, and can begin the next one.
var errTopicReplaced = refuse(kerr.IllegalGeneration, "the topic was deleted and created again during the transaction")

// replacedTopics returns the topics of a request whose offsets are meant for a deleted topic of the same name. If the
// transaction committed, an undelete would find its output without its offsets.
func replacedTopics(state *fsm.State, req *kmsg.TxnOffsetCommitRequest) map[vtop.TopicID]bool {
	txn, known := state.Transaction(req.TransactionalID)
	if !known || txn.Open == nil || req.Version >= 6 {
		return nil
	}
	replaced := map[vtop.TopicID]bool{}
	for _, t := range req.Topics {
		topic, exists := state.ReadableTopicByName(t.Topic)
		if !exists || topic.CreatedAt < txn.Open.At {
			continue
		}
		if _, seen := replaced[topic.ID]; !seen { // the search for deleted topics is slow
			replaced[topic.ID] = meansDeletedTopic(state, txn.Open, topic, t.Partitions)
		}
	}
	return replaced
}

// meansDeletedTopic judges the offsets for a topic that is younger than their transaction. A leader epoch shows which
// topic the client has read. Without one, a transaction from before the deletion counts as a reader of the deleted
// topic. A restored topic has the records of the deleted one, so the offsets are valid in it.
func meansDeletedTopic(state *fsm.State, open *fsm.OpenTransaction, topic *fsm.Topic,
	offsets []kmsg.TxnOffsetCommitRequestTopicPartition) bool {
	deleted := state.DeletedTopics(topic.Name)
	if len(deleted) == 0 || deleted[0].HiddenAt == 0 {
		return false
	}
	return slices.ContainsFunc(offsets, func(o kmsg.TxnOffsetCommitRequestTopicPartition) bool {
		rg, exists := state.Range(vtop.Range{Topic: topic.ID, Index: o.Partition})
		switch {
		case !exists || rg.RestoredIndex != 0 || rg.RestoredEpoch != vtop.NoEpoch:
			return false
		case vtop.Epoch(o.LeaderEpoch) <= vtop.NoEpoch:
			return open.Index < deleted[0].HiddenAt
		}
		return len(rg.Epochs) == 0 || vtop.Epoch(o.LeaderEpoch) < rg.Epochs[0].Epoch
	})
}
