package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

func sequenced(topic string, sequence int32) *kmsg.ProduceRequest {
	req := produceRequest(9, -1, topic, 0, oneBatch("x", &batch.Producer{ID: 7, Sequence: sequence}))
	req.TimeoutMillis = 60_000
	return req
}

// expectProduced sends the request over a new connection. want is nil for a success.
func expectProduced(t *testing.T, n *fakeNode, req *kmsg.ProduceRequest, want error) {
	t.Helper()
	sequence := batch.Batch(req.Topics[0].Partitions[0].Records).BaseSequence()
	if got := kerr.ErrorForCode(produced(dial(t, n).ask(t, req)).ErrorCode); got != want {
		t.Fatalf("sequence %d: got %v, want %v", sequence, got, want)
	}
}

// I14 for a new producer, which begins at 0, and for a forgotten one.
func TestProduce_NoBatchOvertakesARefusedOne(t *testing.T) {
	for cause, code := range map[error]*kerr.Error{
		vtop.ErrNotLeader: kerr.NotLeaderForPartition, vtop.ErrOverloaded: kerr.NotEnoughReplicas,
		vtop.ErrNoSpace: kerr.KafkaStorageError, vtop.ErrCorruptBatch: kerr.CorruptMessage,
	} {
		t.Run(cause.Error(), func(t *testing.T) {
			c := newFakeCluster(t, 1, func(cfg *Config) { cfg.LeaderWait = time.Millisecond })
			for topic, first := range map[string]int32{"new": 0, "forgotten": 40} {
				c.topic(topic, 1)
				refused := sequenced(topic, first)
				refused.TimeoutMillis = 1
				if records := refused.Topics[0].Partitions[0].Records; cause == vtop.ErrCorruptBatch {
					records[len(records)-1]++
				}
				c.set(func(c *fakeCluster) { c.refuse = func(vtop.Range, batch.Batch) error { return cause } })
				expectProduced(t, c.nodes[0], refused, code)
				c.set(func(c *fakeCluster) { c.refuse = nil })
				for range 3 {
					expectProduced(t, c.nodes[0], sequenced(topic, first+1), kerr.NotEnoughReplicas)
				}
				expectProduced(t, c.nodes[0], sequenced(topic, first), nil)
				expectProduced(t, c.nodes[0], sequenced(topic, first+1), nil)
			}
		})
	}
}

// The Java client sends its next batch to the new leader while the first one still waits at the old one.
func TestProduce_NewLeaderWaitsForTheOldestBatch(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	for _, sequence := range []int32{41, 42, 40, 41} {
		expectProduced(t, c.nodes[0], sequenced("t", sequence), kerr.NotEnoughReplicas)
	}
	for _, sequence := range []int32{40, 41, 42} {
		expectProduced(t, c.nodes[0], sequenced("t", sequence), nil)
	}
}

func TestProduce_NoBatchOvertakesATruncatedOne(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	r := c.topic("t", 1)[0]
	c.set(func(c *fakeCluster) { c.unknown = vtop.ErrTimeout })
	expectProduced(t, c.nodes[0], sequenced("t", 0), kerr.RequestTimedOut)
	c.set(func(c *fakeCluster) { c.unknown = nil })
	c.cut(r)
	for range 3 {
		expectProduced(t, c.nodes[0], sequenced("t", 1), kerr.NotEnoughReplicas)
	}
	expectProduced(t, c.nodes[0], sequenced("t", 0), nil)
}

func TestProduce_BatchThatIsRefusedForGoodHoldsNoneBack(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	c.set(func(c *fakeCluster) { c.refuse = func(vtop.Range, batch.Batch) error { return vtop.ErrBatchTooLarge } })
	expectProduced(t, c.nodes[0], sequenced("t", 0), kerr.MessageTooLarge)
	c.set(func(c *fakeCluster) { c.refuse = nil })
	expectProduced(t, c.nodes[0], sequenced("t", 1), kerr.NotEnoughReplicas)
	expectProduced(t, c.nodes[0], sequenced("t", 1), nil)
}

// A gap would make librdkafka start a new epoch, in which it repeats batches whose outcome is unknown.
func TestProduce_QuotaLeavesNoGap(t *testing.T) {
	t.Parallel()
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.ProduceQuota = 10_000 })
	c.topic("t", 1)
	expectProduced(t, c.nodes[0], sequenced("t", 0), nil)
	expectProduced(t, c.nodes[0], produceRequest(9, -1, "t", 0, oneBatch(strings.Repeat("x", 1e6), nil)), nil)
	conn, refused := dial(t, c.nodes[0]), sequenced("t", 1)
	refused.TimeoutMillis = 1
	wantCode(t, "over the quota", produced(conn.ask(t, refused)).ErrorCode, kerr.NotEnoughReplicas)
	if _, err := c.nodes[0].AlterClientQuotas(t.Context(),
		[]fsm.QuotaChange{{Entity: ofClient("raw"), SetProduce: true, Produce: 1e9}}); err != nil {
		t.Fatal(err)
	}
	wantCode(t, "the next batch", produced(conn.ask(t, sequenced("t", 2))).ErrorCode, kerr.NotEnoughReplicas)
}

// testWriteBeforeAddition expects the codes of Apache Kafka 4.4.
func testWriteBeforeAddition(t *testing.T, n *realNode, topic string) {
	p := n.producer(t, topic)
	p.expect(p.produce(10, topic, 0, "a", 0), kerr.InvalidTxnState)
	p.expect(p.add(3, topic, 0))
	p.expect(p.produce(10, topic, 1, "b", 0), kerr.OutOfOrderSequenceNumber)
	p.expect(p.produce(10, topic, 0, "a", 0))
}

// testKnownFromAMarker has a producer of which the log has a marker, but no batch.
func testKnownFromAMarker(t *testing.T, n *realNode, topic string) {
	p := n.producer(t, topic)
	p.expect(p.add(3, topic, 0))
	p.expect(p.end(3, false))
	p.expectRead(12, topic, 0, "/1/1")
	p.expect(p.add(3, topic, 0))
	p.expect(p.produce(10, topic, 41, "b", 0), kerr.NotEnoughReplicas)
	p.expect(p.produce(10, topic, 40, "a", 0), kerr.NotEnoughReplicas)
	p.expect(p.produce(10, topic, 40, "a", 0))
	p.expect(p.produce(10, topic, 41, "b", 0))
	p.expect(p.end(3, true))
	p.expectRead(12, topic, 0, "a b/4/4")
}

// testRefusalEndsWithItsTransaction is what librdkafka does if its topic is created again during a transaction.
func testRefusalEndsWithItsTransaction(t *testing.T, n *realNode, topic string) {
	p := n.producer(t, topic)
	p.expect(p.add(3, topic, 1))
	p.expect(p.produce(10, topic, 40, "a", 0), kerr.InvalidTxnState)
	p.expect(p.end(3, false))
	p.expect(p.add(3, topic, 0))
	p.expect(p.produce(10, topic, 41, "b", 0), kerr.NotEnoughReplicas)
	p.expect(p.produce(10, topic, 41, "b", 0))
}
