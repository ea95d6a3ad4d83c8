//go:build cluster

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
)

// Every transaction writes to all ranges of this topic.
const (
	transfers      = "transfers"
	transferRanges = 2
)

// Every transaction has a group of the same name, and moves its offset of orders/0 from offsetBefore to offsetSent.
const (
	offsetBefore = 1
	offsetSent   = 2
)

// transaction is the only transaction of its transactional id. The value of its records is the id.
type transaction struct {
	id         string
	generation int // of Kafka's protocol: 1, or 2 for KIP-890
	client     *kgo.Client
	outcome    kgo.TransactionEndTry
	open       bool
}

// transactionLog is what the test has written to each range of transfers.
type transactionLog struct {
	all []*transaction
	// writers has the transaction of each offset, or nil for a marker.
	writers []*transaction
}

// committed returns the values that a read_committed consumer must get, and the last stable offset.
func (l *transactionLog) committed() (values []string, stable int64) {
	for offset, x := range l.writers {
		switch {
		case x == nil:
		case x.open:
			return values, int64(offset)
		case x.outcome == kgo.TryCommit:
			values = append(values, x.id)
		}
	}
	return values, int64(len(l.writers))
}

// writeTransactions leaves ended transactions before and after open ones. In range 0, the earlier ones and the open
// ones are in a sealed segment.
func (c *storedCluster) writeTransactions() {
	c.createTopic(transfers, transferRanges, 3)
	c.endTransactions(c.beginTransactions("early"))
	c.beginTransactions("open")
	c.Eventually(storedLimit, "a seal", func() error { return succeeds(c.Nodes[0].Ctl("seal", transfers+"/0")) })
	c.endTransactions(c.beginTransactions("late"))
	c.requireOutcomes()
}

// continueTransactions lets the producers write to the transactions that the release has left open, and end them.
func (c *storedCluster) continueTransactions() {
	open := slices.DeleteFunc(slices.Clone(c.transactions.all), func(x *transaction) bool { return !x.open })
	for _, x := range open {
		c.produceIn(x)
	}
	c.endTransactions(open)
	c.requireOutcomes()
}

// beginTransactions begins a transaction for each generation and outcome.
func (c *storedCluster) beginTransactions(prefix string) (begun []*transaction) {
	for i, versions := range []*kversion.Versions{kversion.V3_6_0(), kversion.V4_0_0()} {
		for _, outcome := range []string{"commit", "abort"} {
			id := fmt.Sprintf("%s-%s-v%d", prefix, outcome, i+1)
			client, ctx := c.connect(kgo.TransactionalID(id), kgo.TransactionTimeout(time.Hour), kgo.MaxVersions(versions),
				kgo.RecordPartitioner(kgo.ManualPartitioner()))
			x := &transaction{id: id, generation: i + 1, client: client, outcome: outcome == "commit", open: true}
			c.commit(id, "orders", 1, offsetBefore, "")
			c.must(client.BeginTransaction())
			c.produceIn(x)
			c.Eventually(storedLimit, "the offset of "+id, func() error { return x.sendOffset(ctx) })
			begun = append(begun, x)
		}
	}
	c.transactions.all = append(c.transactions.all, begun...)
	return begun
}

func (c *storedCluster) produceIn(x *transaction) {
	ctx, cancel := harness.WithLimit(context.Background(), storedLimit)
	defer cancel()
	var records []*kgo.Record
	for index := range int32(transferRanges) {
		records = append(records, &kgo.Record{Topic: transfers, Partition: index, Value: []byte(x.id)})
	}
	if err := x.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		c.t.Fatalf("produce in transaction %s: %v", x.id, err)
	}
	c.transactions.writers = append(c.transactions.writers, x)
}

func (x *transaction) sendOffset(ctx context.Context) error {
	id, epoch, err := x.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	if x.generation == 1 {
		add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: x.id, Group: x.id, ProducerID: id, ProducerEpoch: epoch}
		added, err := add.RequestWith(ctx, x.client)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(added.ErrorCode); err != nil {
			return err
		}
	}
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: x.id, Group: x.id, ProducerID: id, ProducerEpoch: epoch,
		Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders",
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offsetSent, LeaderEpoch: 1, Metadata: &x.id}},
		}}}
	resp, err := req.RequestWith(ctx, x.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// endTransactions also waits for the markers, which the leaders write after the producer has its answer.
func (c *storedCluster) endTransactions(open []*transaction) {
	admin, ctx := c.admin()
	for _, x := range open {
		_, before, err := x.client.ProducerID(ctx)
		if err := errors.Join(err, x.client.EndTransaction(ctx, x.outcome)); err != nil {
			c.t.Fatalf("end transaction %s: %v", x.id, err)
		}
		if _, after, err := x.client.ProducerID(ctx); err != nil || (after > before) != (x.generation == 2) {
			c.t.Fatalf("%s went from epoch %d to %d (%v), expected a new one only in generation 2", x.id, before, after, err)
		}
		x.open = false
		c.transactions.writers = append(c.transactions.writers, nil)
	}
	c.Eventually(storedLimit, "the markers", func() error {
		ends, err1 := admin.ListEndOffsets(ctx, transfers)
		stables, err2 := admin.ListCommittedOffsets(ctx, transfers)
		if err := errors.Join(err1, err2, ends.Error(), stables.Error()); err != nil {
			return err
		}
		_, stable := c.transactions.committed()
		expected := [2]int64{stable, int64(len(c.transactions.writers))}
		for index := range int32(transferRanges) {
			if got := [2]int64{stables[transfers][index].Offset, ends[transfers][index].Offset}; got != expected {
				return fmt.Errorf("the last stable offset and the end of range %d are %v, expected %v", index, got, expected)
			}
		}
		return nil
	})
}

// requireOutcomes checks that exactly the committed records and offsets are visible.
func (c *storedCluster) requireOutcomes() {
	expected, stable := c.transactions.committed()
	for index := range int32(transferRanges) {
		records, err := c.read(transfers, index, 0, stable, kgo.ReadCommitted())
		c.must(err)
		var got []string
		for _, r := range records {
			if !r.Attrs.IsControl() {
				got = append(got, string(r.Value))
			}
		}
		if !slices.Equal(got, expected) {
			c.t.Errorf("%s/%d has the committed records %q, expected %q", transfers, index, got, expected)
		}
	}
	admin, ctx := c.admin()
	for _, x := range c.transactions.all {
		offsets, err := admin.FetchOffsets(ctx, x.id)
		c.must(errors.Join(err, offsets.Error()))
		expected := int64(offsetBefore)
		if !x.open && x.outcome == kgo.TryCommit {
			expected = offsetSent
		}
		if got := offsets["orders"][0].At; got != expected {
			c.t.Errorf("group %s has offset %d, expected %d", x.id, got, expected)
		}
	}
}

// addTransactions adds the transactional ids, and what a read_committed consumer sees of their ranges.
func (c *storedCluster) addTransactions(ctx context.Context, a answers, admin *kadm.Client) error {
	if !c.release.Has(feature.Transactions) {
		return nil
	}
	described, err1 := admin.DescribeTransactions(ctx)
	stables, err2 := admin.ListCommittedOffsets(ctx, transfers)
	producers, err3 := admin.DescribeProducers(ctx, kadm.TopicsSet{transfers: nil})
	if err := errors.Join(err1, err2, err3, stables.Error()); err != nil {
		return err
	}
	if len(described) != len(c.transactions.all) {
		return fmt.Errorf("%d of %d transactional ids are listed", len(described), len(c.transactions.all))
	}
	for id, x := range described {
		if x.Err != nil {
			return fmt.Errorf("transaction %s: %w", id, x.Err)
		}
		a["transaction "+id] = fmt.Sprint(x.State, " ", x.ProducerID, x.ProducerEpoch, x.TimeoutMillis, x.StartTimestamp,
			x.Topics.Sorted())
	}
	for index := range int32(transferRanges) {
		key, stable := fmt.Sprint(transfers, "/", index), stables[transfers][index].Offset
		records, err := c.read(transfers, index, 0, stable, kgo.ReadCommitted())
		ofRange := producers[transfers].Partitions[index]
		if err := errors.Join(err, ofRange.Err); err != nil {
			return err
		}
		if len(ofRange.ActiveProducers) == 0 {
			return fmt.Errorf("%s lists no producer", key)
		}
		a[key+" last stable offset"], a[key+" committed records"] = fmt.Sprint(stable), digest(records)
		for id, p := range ofRange.ActiveProducers {
			a[fmt.Sprint(key, " producer ", id)] = fmt.Sprint(p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset)
		}
	}
	return nil
}
