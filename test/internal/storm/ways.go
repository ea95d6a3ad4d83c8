package storm

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Way is what the clients of a storm do.
type Way string

// The ways, with their operations.
const (
	// Commits: a group commits an offset for each range.
	Commits Way = "commits"
	// Joins: a member joins a group of the consumer protocol, gets the topic, and leaves.
	Joins Way = "joins"
	// Acknowledgements: a share group accepts one record, and fetches the next. The topic must have enough records.
	Acknowledgements Way = "acknowledgements"
	// Transactions: a transaction commits an offset for each range.
	Transactions Way = "transactions"
	// ProducerIDs: a producer starts.
	ProducerIDs Way = "producer_ids"
	// Admin: a setting of the topic changes.
	Admin Way = "admin"
	// Topics: a topic is created and deleted.
	Topics Way = "topics"
)

// Ways lists all ways.
var Ways = []Way{Commits, Joins, Acknowledgements, Transactions, ProducerIDs, Admin, Topics}

// ways has the functions that connect a client, and return its operation.
var ways = map[Way]func(context.Context, *client) (operation func() error, _ error){
	Commits: commits, Joins: joins, Acknowledgements: acknowledgements, Transactions: transactions,
	ProducerIDs: producerIDs, Admin: admin, Topics: topics,
}

func commits(ctx context.Context, c *client) (func() error, error) {
	offsets := make([]kmsg.OffsetCommitRequestTopicPartition, c.Ranges)
	req := &kmsg.OffsetCommitRequest{Version: 8, Group: c.id, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: c.Topic, Partitions: offsets}}}
	return func() error {
		for i := range offsets {
			offsets[i] = kmsg.OffsetCommitRequestTopicPartition{Partition: int32(i), Offset: c.passed, LeaderEpoch: -1}
		}
		_, err := ask(c, req, func(r *kmsg.OffsetCommitResponse) (code int16) {
			for _, p := range r.Topics[0].Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
			return code
		})
		return err
	}, c.connectToCoordinator(ctx, groupCoordinator)
}

func joins(ctx context.Context, c *client) (func() error, error) {
	code := func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode }
	return func() error {
		_, err := ask(c, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: c.id, MemberID: c.id,
			RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{c.Topic},
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}, code)
		if err == nil {
			_, err = ask(c, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: c.id, MemberID: c.id, MemberEpoch: -1,
				RebalanceTimeoutMillis: -1}, code)
		}
		return err
	}, c.connectToCoordinator(ctx, groupCoordinator)
}

func initProducer(c *client, id *string) (*kmsg.InitProducerIDResponse, error) {
	return ask(c, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: id, TransactionTimeoutMillis: 60_000,
		ProducerID: -1, ProducerEpoch: -1}, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
}

func producerIDs(ctx context.Context, c *client) (func() error, error) {
	return func() error { _, err := initProducer(c, nil); return err }, c.connectToAny(ctx)
}

func transactions(ctx context.Context, c *client) (func() error, error) {
	group := &client{Config: c.Config, id: c.id, refused: c.refused}
	if err := cmp.Or(group.connectToCoordinator(ctx, groupCoordinator),
		c.connectToCoordinator(ctx, transactionCoordinator)); err != nil {
		group.disconnect()
		return nil, err
	}
	p, err := initProducer(c, &c.id)
	if err != nil {
		group.disconnect()
		return nil, err
	}
	offsets := make([]kmsg.TxnOffsetCommitRequestTopicPartition, c.Ranges)
	id, epoch := p.ProducerID, p.ProducerEpoch
	return func() error {
		for i := range offsets {
			offsets[i] = kmsg.TxnOffsetCommitRequestTopicPartition{Partition: int32(i), Offset: c.passed, LeaderEpoch: -1}
		}
		_, err := ask(group, &kmsg.TxnOffsetCommitRequest{Version: 5, TransactionalID: c.id, Group: c.id, ProducerID: id,
			ProducerEpoch: epoch, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: c.Topic, Partitions: offsets}}},
			func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		if err == nil {
			var end *kmsg.EndTxnResponse
			end, err = ask(c, &kmsg.EndTxnRequest{Version: 5, TransactionalID: c.id, ProducerID: id, ProducerEpoch: epoch,
				Commit: true}, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
			id, epoch = end.ProducerID, end.ProducerEpoch
		}
		if err != nil {
			group.disconnect()
		}
		return err
	}, nil
}

func configure(c *client, kind kmsg.ConfigResourceType, name, key, value string) error {
	_, err := ask(c, &kmsg.IncrementalAlterConfigsRequest{Version: 1,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}},
		func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode })
	return err
}

func admin(ctx context.Context, c *client) (func() error, error) {
	const week = 7 * 24 * 3600 * 1000
	return func() error {
		return configure(c, kmsg.ConfigResourceTypeTopic, c.Topic, "retention.ms", strconv.FormatInt(week+c.passed, 10))
	}, c.connectToAny(ctx)
}

func topics(ctx context.Context, c *client) (func() error, error) {
	return func() error {
		_, err := ask(c, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: int32(requestTimeout.Milliseconds()),
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: c.id, NumPartitions: c.Ranges, ReplicationFactor: -1}}},
			func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			_, err = ask(c, &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: int32(requestTimeout.Milliseconds()),
				TopicNames: []string{c.id}}, func(r *kmsg.DeleteTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		}
		return err
	}, c.connectToAny(ctx)
}

// joinShareGroup creates the client's share group, and connects to the leader of a range.
func joinShareGroup(ctx context.Context, c *client, index int32) (topic [16]byte, err error) {
	if err := c.connectToCoordinator(ctx, groupCoordinator); err != nil {
		return topic, err
	}
	if err := configure(c, kmsg.ConfigResourceTypeGroupConfig, c.id, "share.auto.offset.reset", "earliest"); err != nil {
		return topic, err
	}
	if _, err := ask(c, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: c.id, MemberID: c.id,
		SubscribedTopicNames: []string{c.Topic}},
		func(r *kmsg.ShareGroupHeartbeatResponse) int16 { return r.ErrorCode }); err != nil {
		return topic, err
	}
	m, err := ask(c, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &c.Topic}}},
		func(r *kmsg.MetadataResponse) int16 { return r.Topics[0].ErrorCode })
	if err != nil {
		return topic, err
	}
	leader := m.Topics[0].Partitions[index].Leader
	at := slices.IndexFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == leader })
	if at < 0 {
		return topic, kerr.LeaderNotAvailable
	}
	return m.Topics[0].TopicID, c.connectTo(ctx, m.Brokers[at].Host, m.Brokers[at].Port)
}

func acknowledgements(ctx context.Context, c *client) (func() error, error) {
	const recordLimit, accept = 1, 1
	index := int32(c.index) % c.Ranges
	topic, err := joinShareGroup(ctx, c, index)
	req := &kmsg.ShareFetchRequest{Version: 2, GroupID: &c.id, MemberID: &c.id, MaxWaitMillis: 500, MinBytes: 1,
		MaxBytes: 1024, MaxRecords: 1, BatchSize: 1, ShareAcquireMode: recordLimit, Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: index}}}}}
	own := &req.Topics[0].Partitions[0]
	return func() error {
		for acknowledged := false; !acknowledged; req.ShareSessionEpoch++ {
			resp, err := ask(c, req, func(r *kmsg.ShareFetchResponse) int16 {
				if r.ErrorCode != 0 {
					return r.ErrorCode
				}
				return cmp.Or(r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[0].AcknowledgeErrorCode)
			})
			if err != nil {
				return err
			}
			acknowledged, own.AcknowledgementBatches = len(own.AcknowledgementBatches) > 0, nil
			for _, r := range resp.Topics[0].Partitions[0].AcquiredRecords {
				own.AcknowledgementBatches = append(own.AcknowledgementBatches,
					kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: r.FirstOffset,
						LastOffset: r.LastOffset, AcknowledgeTypes: []int8{accept}})
			}
		}
		return nil
	}, err
}
