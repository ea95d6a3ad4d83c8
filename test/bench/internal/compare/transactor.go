package compare

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const transactionRecords = 10

// generation is one of the two protocols for transactions.
type generation struct{ versions *kversion.Versions }

var (
	firstGeneration  = generation{kversion.V3_7_0()}
	secondGeneration = generation{kversion.V4_1_0()}
)

// transactor is a franz-go producer that commits offsets with its records, for a group without members.
type transactor struct {
	client     *kgo.Client
	generation generation
	id, topic  string
	offset     int64
}

func newTransactor(t testing.TB, seeds []string, g generation, id, topic string) *transactor {
	return &transactor{generation: g, id: id, topic: topic, client: newClient(t, seeds,
		kgo.TransactionalID(id), kgo.MaxVersions(g.versions), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))}
}

// transact runs one transaction.
func (t *transactor) transact(ctx context.Context, value func() []byte) error {
	if err := t.client.BeginTransaction(); err != nil {
		return err
	}
	sent := kgo.AbortingFirstErrPromise(t.client)
	for i := range int32(transactionRecords) {
		t.client.Produce(ctx, &kgo.Record{Partition: i % bulkRanges, Value: value()}, sent.Promise())
	}
	if err := t.client.Flush(ctx); err != nil {
		return err
	}
	if err := sent.Err(); err != nil {
		return err
	}
	if err := t.sendOffsets(ctx); err != nil {
		return fmt.Errorf("send offsets: %w", err)
	}
	return t.client.EndTransaction(ctx, kgo.TryCommit)
}

func (t *transactor) sendOffsets(ctx context.Context) error {
	id, epoch, err := t.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	if t.generation == firstGeneration {
		add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: t.id, ProducerID: id, ProducerEpoch: epoch, Group: t.id}
		resp, err := add.RequestWith(ctx, t.client)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
	}
	t.offset++
	topic := kmsg.TxnOffsetCommitRequestTopic{Topic: t.topic}
	for i := range int32(bulkRanges) {
		topic.Partitions = append(topic.Partitions,
			kmsg.TxnOffsetCommitRequestTopicPartition{Partition: i, Offset: t.offset, LeaderEpoch: -1})
	}
	commit := &kmsg.TxnOffsetCommitRequest{TransactionalID: t.id, Group: t.id, ProducerID: id, ProducerEpoch: epoch,
		Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{topic}}
	resp, err := commit.RequestWith(ctx, t.client)
	if err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}
