package kafka

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// spread delays the response to a request that has changed topics or settings, until the other nodes know the change.
func (c *call) spread() {
	switch c.frame.api.key {
	case kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
		kmsg.Metadata:
		if c.frame.madeChange {
			c.node.Spread(c)
		}
	}
}

// refresh applies the changes that clients have made through other nodes. It waits up to Config.LeaderWait, and only
// once for a request. It reports whether this was the first call.
func (f *frame) refresh() bool {
	s, first := f.conn.server, !f.refreshed
	if f.refreshed = true; !first || s.cfg.LeaderWait == 0 {
		return first
	}
	ctx, cancel := context.WithTimeout(f.conn.ctx, s.cfg.LeaderWait)
	defer cancel()
	f.refreshErr = s.node.Refresh(ctx)
	return true
}

// unlessOutdated replaces the error for an unknown topic or range with one that clients retry, if refresh has failed.
func (f *frame) unlessOutdated(err error) error {
	if f.refreshErr != nil && (errors.Is(err, vtop.ErrUnknownRange) || errors.Is(err, errUnknownTopicID)) {
		return f.refreshErr
	}
	return err
}

// needsRefresh reports whether a request calls for refresh before its handler runs. The rare requests of admin clients
// always do, and the frequent ones only if they name a range that the state lacks. Metadata, OffsetFetch and the
// requests for a range's leader decide in their handlers. A group finds the topics of a subscription when they appear.
func needsRefresh(req kmsg.Request, state *fsm.State) bool {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest, *kmsg.DeleteRecordsRequest,
		*kmsg.DescribeConfigsRequest, *kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest,
		*kmsg.ListConfigResourcesRequest, *kmsg.DescribeTopicPartitionsRequest, *kmsg.DescribeProducersRequest,
		*kmsg.DescribeLogDirsRequest, *kmsg.AlterReplicaLogDirsRequest, *kmsg.ElectLeadersRequest,
		*kmsg.AlterPartitionAssignmentsRequest, *kmsg.ListPartitionReassignmentsRequest, *kmsg.OffsetDeleteRequest,
		*kmsg.DescribeShareGroupOffsetsRequest, *kmsg.AlterShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsRequest:
		return true
	case *kmsg.OffsetCommitRequest:
		return slices.ContainsFunc(req.Topics, func(t kmsg.OffsetCommitRequestTopic) bool {
			return lacksAny(state, topicRef{t.Topic, t.TopicID, req.Version >= 10}, t.Partitions,
				func(p kmsg.OffsetCommitRequestTopicPartition) int32 { return p.Partition })
		})
	case *kmsg.TxnOffsetCommitRequest:
		return slices.ContainsFunc(req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) bool {
			return lacksAny(state, topicRef{t.Topic, t.TopicID, req.Version >= 6}, t.Partitions,
				func(p kmsg.TxnOffsetCommitRequestTopicPartition) int32 { return p.Partition })
		})
	case *kmsg.AddPartitionsToTxnRequest: // only brokers send the versions with several transactions
		return slices.ContainsFunc(req.Topics, func(t kmsg.AddPartitionsToTxnRequestTopic) bool {
			return lacksAny(state, topicRef{name: t.Topic}, t.Partitions, func(index int32) int32 { return index })
		})
	}
	return false
}

// lacksAny reports whether one of the ranges is not in the state, but may be in a later one.
func lacksAny[P any](state *fsm.State, ref topicRef, parts []P, index func(P) int32) bool {
	topic, _ := ref.in(state)
	return slices.ContainsFunc(parts, func(p P) bool { return !hasRange(topic, index(p)) }) && ref.mayAppear(state)
}

// mayAppear is false for an invalid name, and for the id of a deleted topic.
func (t topicRef) mayAppear(state *fsm.State) bool {
	if t.byID {
		return !state.Deleted(t.id)
	}
	return checkTopicName(t.name) == nil
}
