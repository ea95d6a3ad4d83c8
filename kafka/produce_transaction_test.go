package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
)

// produce returns a request with one transactional record for each of the given ranges.
func (p *rawProducer) produce(version int16, topic string, sequence int32, value string,
	indexes ...int32) *kmsg.ProduceRequest {
	req := &kmsg.ProduceRequest{Version: version, TransactionID: &p.id, Acks: 1, TimeoutMillis: 60_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic}}}
	for _, index := range indexes {
		b := oneBatch(value, &batch.Producer{ID: p.ID, Epoch: p.Epoch, Sequence: sequence})
		b.SetTransactional(true)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.ProduceRequestTopicPartition{Partition: index, Records: b})
	}
	return req
}

// expectRead fetches range 0 with read_committed, and compares "records/last stable offset/high watermark" as franz-go
// reads them.
func (p *rawProducer) expectRead(version int16, topic string, offset int64, want string) {
	p.t.Helper()
	req := fetchRequest(version, topic, 0, offset)
	req.IsolationLevel = 1
	var got string
	defer func() {
		if got != want {
			p.t.Errorf("Fetch v%d from %d: got %q, want %q", version, offset, got, want)
		}
	}()
	eventually(p.t, "the fetch", func() bool {
		rp := fetched(p.expect(req))
		read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset,
			IsolationLevel: kgo.ReadCommitted()}, &rp, kgo.DefaultDecompressor(), nil)
		var values []string
		for _, r := range read.Records {
			values = append(values, string(r.Value))
		}
		got = fmt.Sprintf("%s/%d/%d", strings.Join(values, " "), rp.LastStableOffset, rp.HighWatermark)
		return strings.HasSuffix(got, want[strings.Index(want, "/"):])
	})
}

func (p *rawProducer) expectListed(topic string, isolation int8, timestamp, want int64) {
	p.t.Helper()
	resp := p.expect(&kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: isolation,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{Timestamp: timestamp, CurrentLeaderEpoch: -1}}}}}).(*kmsg.ListOffsetsResponse)
	if got := resp.Topics[0].Partitions[0].Offset; got != want {
		p.t.Errorf("offset %d for timestamp %d at isolation level %d, want %d", got, timestamp, isolation, want)
	}
}

func TestProduce_Transactions(t *testing.T) {
	n := startRealNode(t)
	for name, test := range map[string]func(t *testing.T, n *realNode, topic string){
		"reads": testReadCommitted, "explicit": testExplicitProduce, "implicit": testImplicitProduce,
		"waiting": testWaitingFetch, "upgrade": testChangeOfGeneration, "early": testWriteBeforeAddition,
		"marker": testKnownFromAMarker, "next": testRefusalEndsWithItsTransaction,
	} {
		t.Run(name, func(t *testing.T) {
			id, err := n.CreateTopic(t.Context(), name, 2, 1, nil)
			mustSucceed(t, err)
			for index := range int32(2) {
				eventually(t, "a leader", func() bool {
					_, err := n.Engine().EndOffset(vtop.Range{Topic: id, Index: index}, vtop.AnyEpoch)
					return err == nil
				})
			}
			test(t, n, name)
		})
	}
}

func testReadCommitted(t *testing.T, n *realNode, topic string) {
	x, y := n.producer(t, "x"), n.producer(t, "y")
	x.expect(x.produce(12, topic, 0, "x1", 0))
	y.expect(y.produce(12, topic, 0, "y1", 0))
	x.expectRead(12, topic, 0, "/0/2")
	for _, timestamp := range []int64{0, vtop.MaxTimestamp} {
		x.expectListed(topic, 0, timestamp, 0)
		x.expectListed(topic, 1, timestamp, -1)
	}
	if rp := fetched(x.expect(fetchRequest(12, topic, 0, 0))); len(rp.RecordBatches) == 0 || rp.LastStableOffset != 0 {
		t.Errorf("read_uncommitted: %+v", rp)
	}
	y.expect(y.end(5, false))
	x.expectRead(12, topic, 0, "/0/3")
	active := x.expect(&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
		{Topic: topic, Partitions: []int32{0}}}}).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers
	if len(active) != 2 || active[0].CurrentTxnStartOffset != 0 || active[1].CurrentTxnStartOffset != -1 {
		t.Errorf("producers %+v", active)
	}
	x.expectListed(topic, 0, latestTimestamp, 3)
	x.expectListed(topic, 1, latestTimestamp, 0)
	x.expect(x.end(5, true))
	y.Epoch++
	y.expect(y.produce(12, topic, 0, "y2", 0))
	y.expect(y.end(5, true))
	for version := int16(4); version <= 12; version++ {
		x.expectRead(version, topic, 0, "x1 y2/6/6")
		x.expectRead(version, topic, 1, "y2/6/6")
	}
	x.expectListed(topic, 1, 0, 0)
	x.expect(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"})
	x.expectListed(fsm.OffsetsTopic.Name, 1, latestTimestamp, 0)
}

func testExplicitProduce(t *testing.T, n *realNode, topic string) {
	p := n.producer(t, topic)
	p.expect(p.produce(10, topic, 0, "early", 0), kerr.InvalidTxnState)
	p.expect(p.produce(11, topic, 0, "early", 0), kerr.TransactionAbortable)
	p.expect(p.add(3, topic, 0))
	p.expect(p.produce(3, topic, 0, "a", 0, 1), kerr.InvalidTxnState) // only range 0 was added

	req := p.produce(10, topic, 1, "no id", 0)
	req.TransactionID = nil
	p.expect(req, kerr.TransactionalIDAuthorizationFailed)
	req.TransactionID = kmsg.StringPtr("unknown")
	p.expect(req, kerr.InvalidProducerIDMapping)
	req.TransactionID = &p.id
	req.Topics[0].Partitions[0].Records = batch.Marker{ProducerID: p.ID, Number: 1, Commit: true}.Batch(1)
	p.expect(req, kerr.InvalidRecord)
	req.Topics[0].Partitions[0].Records = oneBatch("plain", &batch.Producer{ID: p.ID, Sequence: 1})
	p.expect(req, kerr.InvalidTxnState)

	p.expect(p.end(3, true))
	p.expect(p.produce(10, topic, 1, "late", 0), kerr.InvalidTxnState)
	p.expect(p.add(3, topic, 0))
	p.expect(p.produce(10, topic, 1, "fenced", 0))
	n.producer(t, p.id)
	p.expect(p.produce(10, topic, 2, "fenced", 0), kerr.InvalidProducerEpoch)
	p.expectRead(12, topic, 0, "a/4/4")
}

func testImplicitProduce(t *testing.T, n *realNode, topic string) {
	p := n.producer(t, topic)
	p.expect(p.produce(12, topic, 0, "a", 0, 1))
	if txn, _ := n.State().Transaction(p.id); len(txn.Open.Ranges) != 2 || txn.Index != txn.Open.Index {
		t.Errorf("one entry must add both ranges: %+v, %+v", txn, txn.Open)
	}
	p.expect(p.end(5, true))
	p.expect(p.produce(12, topic, 1, "late", 0), kerr.InvalidProducerEpoch)
	p.Epoch++
	p.expect(p.produce(12, topic, 1, "gap", 0), kerr.OutOfOrderSequenceNumber)
	for id, want := range map[string]*kerr.Error{"": kerr.InvalidRequest, "unknown": kerr.InvalidProducerIDMapping,
		strings.Repeat("x", 2000): kerr.InvalidProducerIDMapping} {
		req := p.produce(12, topic, 0, "other id", 0)
		req.TransactionID = &id
		p.expect(req, want)
	}
	p.expect(p.end(5, false))
	p.expectRead(12, topic, 0, "a/3/3")
}

// franz-go changes to the second generation between two transactions, and keeps its epoch.
func testChangeOfGeneration(t *testing.T, n *realNode, topic string) {
	p := n.producer(t, topic)
	p.expect(p.add(3, topic, 0))
	before := n.State().Index()
	p.expect(p.produce(12, topic, 0, "a", 0))
	if n.State().Index() == before {
		t.Error("the leader has admitted the batch from its own state, in which the transaction may be an earlier one")
	}
	p.expect(p.end(3, true))
	p.expect(p.produce(12, topic, 1, "b", 0))
	p.expect(p.end(3, true), kerr.ConcurrentTransactions) // a late copy
	p.expect(p.end(5, false))
	p.expectRead(12, topic, 0, "a/4/4")
}

// A fetch that waits at the last stable offset returns when the transaction commits.
func testWaitingFetch(t *testing.T, n *realNode, topic string) {
	p, reader := n.producer(t, topic), n.connect(t, "")
	p.expect(p.produce(12, topic, 0, "a", 0))
	req := fetchRequest(12, topic, 0, 0)
	req.IsolationLevel, req.MaxWaitMillis = 1, 600_000
	reader.conn.send(t, req)
	p.expect(p.end(5, true))
	if _, resp := reader.conn.receive(t, req); len(fetched(resp).RecordBatches) == 0 {
		t.Errorf("got %+v", fetched(resp))
	}
}

// A gap that ends at the last stable offset is final for read_committed, and the marker before it is not stretched.
func TestReadPastGaps_AfterAMarker(t *testing.T) {
	marker, gap := batch.Marker{ProducerID: 1}.Batch(0), batch.Empty(1, 4, 1)
	result, err := readPastGaps(10, vtop.FetchSpec{Offset: 1, MaxBytes: 1 << 20, Committed: true}, nil,
		func(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
			return vtop.FetchResult{Dst: append(dst, map[vtop.Offset]batch.Batch{0: marker, 1: gap}[spec.Offset]...),
				HighWatermark: 9, Unstable: 4}, nil
		})
	if want := string(marker) + string(gap); err != nil || string(result.Dst) != want {
		t.Errorf("got %x, want %x: %v", result.Dst, want, err)
	}
}

// unansweredAdditions is a node that cannot connect to the Raft leader, but receives its messages.
type unansweredAdditions struct {
	*fakeNode
	waiting func()
}

func (unansweredAdditions) Write(_ replica.Write, done func(vtop.AppendResult)) {
	done(vtop.AppendResult{Base: -1, LogStart: -1, Err: vtop.ErrNotInTransaction})
}

func (u unansweredAdditions) AddRanges(ctx context.Context, _ fsm.RangeAddition) error {
	u.waiting()
	<-ctx.Done()
	return fmt.Errorf("%w: %w", vtop.ErrTimeout, ctx.Err())
}

// The lease moves while a request waits to add its range to the transaction. The client gets the new leader, and not an
// error after the timeout of its request.
func TestProduce_TransactionFollowsAMovedLease(t *testing.T) {
	c := newFakeCluster(t, 2, nil)
	c.mustApply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	r, n := c.topic("t", 1)[0], c.nodes[0]
	n.server.node = unansweredAdditions{n, func() { c.grant(r, "n2", true) }}
	req := (&rawProducer{id: "id", Producer: fsm.Producer{ID: 1}}).produce(implicitVersion, "t", 0, "a", 0)
	req.TimeoutMillis = 10_000
	got := produced(dial(t, n).ask(t, req))
	if got.ErrorCode != kerr.NotLeaderForPartition.Code || got.CurrentLeader.LeaderID != 2 {
		t.Errorf("got %v and the leader %d, want NOT_LEADER_OR_FOLLOWER and 2", kerr.ErrorForCode(got.ErrorCode),
			got.CurrentLeader.LeaderID)
	}
}
