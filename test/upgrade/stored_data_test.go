//go:build cluster

package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// storedLimit only ends a test that hangs.
const storedLimit = 2 * time.Minute

// storedCluster is a cluster that starts with the binaries of a release.
type storedCluster struct {
	*harness.Cluster
	t       *testing.T
	release release.Release
	// producer is an idempotent producer that has written one batch to "idempotent".
	producer *kmsg.InitProducerIDResponse
	// transactions is empty if the release has none.
	transactions transactionLog
}

func startRelease(t *testing.T, r release.Release, opt harness.Options) *storedCluster {
	opt.Nodes, opt.Bin = 3, r.Binaries(t)
	if r.Format > 1 {
		return &storedCluster{Cluster: harness.Start(t, opt), t: t, release: r}
	}
	// Release 0.1 has neither --bootstrap-wait nor the balancing of replicas, which harness.Start pauses.
	c := &storedCluster{Cluster: harness.New(t, opt), t: t, release: r}
	for _, n := range c.Nodes {
		at := slices.Index(n.Args(), "--bootstrap-wait")
		n.Bare = slices.Delete(n.Args(), at, at+2)
	}
	c.startAll(opt.Bin)
	return c
}

func (c *storedCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// connect returns a client that lives until the test ends, and a context for its requests.
func (c *storedCluster) connect(opts ...kgo.Opt) (*kgo.Client, context.Context) {
	c.t.Helper()
	client, err := kgo.NewClient(append(harness.ClientOptions(c.Bootstrap()), opts...)...)
	c.must(err)
	ctx, cancel := harness.WithLimit(context.Background(), storedLimit)
	c.t.Cleanup(func() { cancel(); client.Close() })
	return client, ctx
}

func (c *storedCluster) admin() (*kadm.Client, context.Context) {
	client, ctx := c.connect()
	return kadm.NewClient(client), ctx
}

// createTopic takes settings in the form KEY=VALUE.
func (c *storedCluster) createTopic(name string, ranges int32, replicas int, settings ...string) {
	c.t.Helper()
	config := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		config[key] = &value
	}
	admin, ctx := c.admin()
	var err error
	c.Eventually(storedLimit, "enough nodes for topic "+name, func() error {
		_, err = admin.CreateTopic(ctx, ranges, int16(replicas), config, name)
		if errors.Is(err, kerr.InvalidReplicationFactor) { // an old release may not know the newest node yet
			return err
		}
		return nil
	})
	c.must(err)
	for index := range ranges {
		c.Holder(name, index)
	}
}

// produce writes records with keys, headers and some missing values to one range.
func (c *storedCluster) produce(topic string, index int32, count, size int, codec kgo.CompressionCodec) {
	c.t.Helper()
	client, ctx := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(64<<10))
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: index, Key: fmt.Appendf(nil, "key-%d", i%50),
			Headers: []kgo.RecordHeader{{Key: "n", Value: strconv.AppendInt(nil, int64(i), 10)}}}
		if i%17 != 3 {
			records[i].Value = harness.Payload(uint64(i), size)
		}
	}
	c.must(client.ProduceSync(ctx, records...).FirstErr())
}

// produceAhead writes a record that is dated a year ahead.
func (c *storedCluster) produceAhead(topic string) error {
	client, ctx := c.connect()
	return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Timestamp: time.Now().AddDate(1, 0, 0)}).FirstErr()
}

// writeDataSet uses everything that the release stores.
func (c *storedCluster) writeDataSet() {
	c.writeTopics()
	c.writeGroups()
	admin, ctx := c.admin()
	_, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{
		{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("billing")}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}, {Key: "consumer_byte_rate", Value: 2e6}}},
		{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1e12}}},
	})
	c.must(err)
	c.createTopic("idempotent", 1, 3)
	client, ctx := c.connect()
	c.producer, err = kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
	c.must(err)
	c.must(kerr.ErrorForCode(c.producer.ErrorCode))
	c.sendSequence(0)
	if c.release.Format == 1 { // later releases reserve these names
		for _, name := range []string{"vtop.audit", "__consumer_offsets"} {
			c.createTopic(name, 1, 3)
			c.produce(name, 0, 20, 30, kgo.NoCompression())
			c.commit("reporting", name, 1, 7, "")
		}
		return
	}
	c.createTopic("compacted", 1, 3, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
	c.produce("compacted", 0, 500, 30, kgo.NoCompression())
	c.Eventually(storedLimit, "compaction", func() error { _, err := c.CompactedTo("compacted", 500); return err })
	_, err = admin.AlterUserSCRAMs(ctx, nil,
		[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "a test password"}})
	c.must(err)
	if c.release.Has(feature.Transactions) {
		c.writeTransactions()
	}
}

func (c *storedCluster) writeTopics() {
	admin, ctx := c.admin()
	c.createTopic("orders", 2, 3, "segment.bytes=1048576", "retention.ms=-1")
	for _, node := range c.Nodes { // each lease adds an epoch, and the sealed segments span them
		c.LeadAt("orders", 0, node)
		c.produce("orders", 0, 900, 1000, kgo.NoCompression())
	}
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(),
		kgo.ZstdCompression()} {
		c.produce("orders", 1, 100, 100, codec)
	}
	_, err := admin.CreatePartitions(ctx, 1, "orders")
	c.must(err)
	_, err = admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("500000")}}, "orders")
	c.must(err)

	c.createTopic("trimmed", 1, 2, "segment.bytes=1048576", "message.timestamp.type=LogAppendTime")
	c.produce("trimmed", 0, 1500, 1000, kgo.NoCompression())
	var below kadm.Offsets
	below.AddOffset("trimmed", 0, 1300, -1)
	deleted, err := admin.DeleteRecords(ctx, below)
	c.must(err)
	c.must(deleted.Error())

	c.createTopic("single", 1, 3)
	c.produce("single", 0, 10, 30, kgo.NoCompression())
	_, err = admin.DeleteTopic(ctx, "single")
	c.must(err)
	c.createTopic("single", 1, 1)
	c.produce("single", 0, 5, 40, kgo.NoCompression())

	if c.release.Format == 1 {
		c.createTopic("ahead", 1, 3)
	} else {
		c.createTopic("ahead", 1, 3, "message.timestamp.after.max.ms="+strconv.Itoa(math.MaxInt64))
	}
	c.must(c.produceAhead("ahead"))
}

// writeGroups leaves two groups without members, and one with a static member, which does not leave when it stops.
func (c *storedCluster) writeGroups() {
	c.commit("billing", "orders", 2, 42, "some metadata")
	c.commit("reporting", "trimmed", 1, 1400, "")
	member, ctx := c.connect(kgo.ConsumerGroup("static"), kgo.InstanceID("instance-1"), kgo.ConsumeTopics("single"),
		kgo.SessionTimeout(10*time.Minute), kgo.DisableAutoCommit())
	c.must(member.PollFetches(ctx).Err())
	c.must(member.CommitUncommittedOffsets(ctx))
	member.Close()
}

// commit commits the same offset for the first ranges of a topic.
func (c *storedCluster) commit(group, topic string, ranges int32, offset int64, metadata string) {
	c.t.Helper()
	var offsets kadm.Offsets
	for index := range ranges {
		offsets.Add(kadm.Offset{Topic: topic, Partition: index, At: offset, LeaderEpoch: 1, Metadata: metadata})
	}
	admin, ctx := c.admin()
	c.must(admin.CommitAllOffsets(ctx, group, offsets))
}

// sendSequence sends the batch of c.producer that has a sequence number, and returns its offset.
func (c *storedCluster) sendSequence(sequence int32) (offset int64) {
	c.t.Helper()
	req := harness.ProduceRequest("idempotent", 0, -1, 1)
	req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{
		Producer: &batch.Producer{ID: c.producer.ProducerID, Epoch: c.producer.ProducerEpoch, Sequence: sequence},
		Records:  []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte("once")}},
	})
	c.Eventually(storedLimit, "a batch of the idempotent producer", func() error {
		holder, _ := c.Holder("idempotent", 0)
		resp, err := harness.DialRaw(c.t, holder.Kafka).Ask(req, storedLimit)
		if err != nil {
			return err
		}
		var code int16
		code, offset, err = harness.Produced(resp)
		return cmp.Or(err, kerr.ErrorForCode(code))
	})
	return offset
}
