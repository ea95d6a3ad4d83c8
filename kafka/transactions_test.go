package kafka

import (
	"bufio"
	"fmt"
	"net"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// realNode is a cluster of one node in this process, with the topic "t" of two ranges.
type realNode struct {
	*cluster.Node
	addr string
	stop func()
}

// StartNode is set in realnode_test.go, because package node imports this one.
var StartNode func(t *testing.T, dir string, patience time.Duration) (n *cluster.Node, addr string, stop func() error)

func startRealNode(t *testing.T) *realNode { return startRealNodeIn(t, t.TempDir()) }

func startRealNodeIn(t *testing.T, dir string) *realNode {
	node, addr, stopNode := StartNode(t, dir, hangTimeout)
	stop := sync.OnceFunc(func() { stopNode() })
	t.Cleanup(stop)
	ready := func(what string, done func() bool) {
		for deadline := time.Now().Add(hangTimeout); !done(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting for %s", what)
			}
		}
	}
	ready("the node", func() bool { return node.Ready() == nil })
	if _, exists := node.State().TopicByName("t"); !exists {
		mustSucceed(t, errOf(node.CreateTopic(t.Context(), "t", 2, 1, nil)))
	}
	ready("leases and slots", func() bool {
		state := node.State()
		return node.TimeLeft() > 0 && accepts(addr) && len(slices.Collect(state.CoordinatorsOf("n1"))) == fsm.GroupSlots &&
			!slices.ContainsFunc(slices.Collect(state.Ranges()), func(r *fsm.Range) bool { return !r.Started })
	})
	return &realNode{node, addr, stop}
}

// rawProducer sends the requests of a transactional producer. Its id is also the name of its group.
type rawProducer struct {
	t    *testing.T
	conn *rawConn
	id   string
	fsm.Producer
}

func (n *realNode) connect(t *testing.T, id string) *rawProducer {
	nc, err := net.Dial("tcp", n.addr)
	mustSucceed(t, err)
	t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(hangTimeout))
	return &rawProducer{t, &rawConn{Conn: nc, r: bufio.NewReader(nc)}, id, fsm.Producer{ID: -1, Epoch: -1}}
}

func (n *realNode) producer(t *testing.T, id string) *rawProducer {
	t.Helper()
	p := n.connect(t, id)
	resp := p.expect(p.init(5, 60_000)).(*kmsg.InitProducerIDResponse)
	p.Producer = fsm.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
	return p
}

// expect sends a request, and compares the different error codes of its response.
func (p *rawProducer) expect(req kmsg.Request, want ...*kerr.Error) kmsg.Response {
	p.t.Helper()
	resp := p.conn.ask(p.t, req)
	var got []*kerr.Error
	for _, code := range codesIn(reflect.ValueOf(resp)) {
		got = append(got, kerr.TypedErrorForCode(code))
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("%s v%d: got %v, want %v", kmsg.NameForKey(req.Key()), req.GetVersion(), got, want)
	}
	return resp
}

func (p *rawProducer) init(version int16, timeout int32) kmsg.Request {
	return &kmsg.InitProducerIDRequest{Version: version, TransactionalID: &p.id, TransactionTimeoutMillis: timeout,
		ProducerID: p.ID, ProducerEpoch: p.Epoch}
}

func (p *rawProducer) add(version int16, topic string, indexes ...int32) kmsg.Request {
	return &kmsg.AddPartitionsToTxnRequest{Version: version, TransactionalID: p.id, ProducerID: p.ID,
		ProducerEpoch: p.Epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: indexes}}}
}

func (p *rawProducer) addOffsets(version int16) kmsg.Request {
	return &kmsg.AddOffsetsToTxnRequest{Version: version, TransactionalID: p.id, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Group: p.id}
}

func (p *rawProducer) offset(version int16, offset int64) *kmsg.TxnOffsetCommitRequest {
	return &kmsg.TxnOffsetCommitRequest{Version: version, TransactionalID: p.id, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Group: p.id, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}}
}

func (p *rawProducer) end(version int16, commit bool) kmsg.Request {
	return &kmsg.EndTxnRequest{Version: version, TransactionalID: p.id, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Commit: commit}
}

// expectOffsets compares "offset/code" of both ranges.
func (p *rawProducer) expectOffsets(stable bool, want string) {
	p.t.Helper()
	resp := p.conn.ask(p.t, &kmsg.OffsetFetchRequest{Version: 7, Group: p.id, RequireStable: stable,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}}).(*kmsg.OffsetFetchResponse)
	got := resp.Topics[0].Partitions
	if s := fmt.Sprintf("%d/%d %d/%d", got[0].Offset, got[0].ErrorCode, got[1].Offset, got[1].ErrorCode); s != want {
		p.t.Errorf("offsets %q with require_stable=%t, want %q", s, stable, want)
	}
}

func (p *rawProducer) describe(want ...*kerr.Error) kmsg.DescribeTransactionsResponseTransactionState {
	p.t.Helper()
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.id}}
	return p.expect(req, want...).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
}

func TestTransactions_Coordinator(t *testing.T) {
	n := startRealNode(t)
	for name, test := range map[string]func(*testing.T, *realNode){
		"first generation": testFirstGeneration, "second generation": testSecondGeneration, "fencing": testFencing,
		"bad input": testBadTransactionRequests, "timeout": testTransactionTimeout, "late ending": testLateEnding,
		"list": testListTransactions, "abort by an operator": testWriteTxnMarkers, "topic ids": testOffsetsByTopicID,
		"misrouted": testMisroutedClient,
	} {
		t.Run(name, func(t *testing.T) { test(t, n) })
	}
}

func testFirstGeneration(t *testing.T, n *realNode) {
	p := n.producer(t, "first")
	p.expect(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: coordinatorOfTxn, CoordinatorKey: p.id})
	p.expect(p.offset(3, 5), kerr.InvalidTxnState)
	p.expect(p.offset(4, 5), kerr.TransactionAbortable)
	p.expect(p.add(3, "t", 1, 0))
	p.expect(p.addOffsets(0))
	p.expect(p.offset(0, 5))
	p.expectOffsets(true, "-1/88 -1/0")
	p.expectOffsets(false, "-1/0 -1/0")
	p.expect(&kmsg.DeleteGroupsRequest{Groups: []string{p.id}}, kerr.NonEmptyGroup)
	got := p.describe()
	want := fmt.Sprintf("Ongoing 60000 [{t [0 1] {map[]}} {__consumer_offsets [%d] {map[]}}]", fsm.GroupSlot(p.id))
	if s := fmt.Sprint(got.State, " ", got.TimeoutMillis, " ", got.Topics); s != want || got.StartTimestamp <= 0 {
		t.Errorf("described as %s since %d, want %s", s, got.StartTimestamp, want)
	}
	p.expect(p.end(3, true))
	p.expect(p.end(0, true))
	p.expect(p.end(3, false), kerr.InvalidTxnState)
	p.expectOffsets(true, "5/0 -1/0")

	p.expect(p.add(0, "t", 0))
	p.expect(p.addOffsets(4))
	p.expect(p.offset(4, 9))
	p.expectOffsets(true, "-1/88 -1/0")
	p.expect(p.end(4, false))
	p.expectOffsets(true, "5/0 -1/0")
	if got := p.describe(); got.State != "CompleteAbort" || got.ProducerEpoch != 0 || len(got.Topics) != 0 {
		t.Errorf("described as %+v", got)
	}
}

func testSecondGeneration(t *testing.T, n *realNode) {
	p := n.producer(t, "second")
	features := p.expect(&kmsg.ApiVersionsRequest{Version: 4}).(*kmsg.ApiVersionsResponse).FinalizedFeatures
	if !slices.ContainsFunc(features, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "transaction.version" && f.MaxVersionLevel == 2
	}) {
		t.Errorf("features %+v", features)
	}
	p.expect(p.end(5, true), kerr.InvalidTxnState)
	p.expect(p.offset(5, 7))
	for range 2 {
		if resp := p.expect(p.end(5, true)).(*kmsg.EndTxnResponse); resp.ProducerID != p.ID || resp.ProducerEpoch != 1 {
			t.Errorf("continues with %+v", resp)
		}
	}
	p.expect(p.end(4, true))
	p.expect(p.offset(5, 8), kerr.InvalidProducerEpoch)
	p.expectOffsets(true, "7/0 -1/0")
}

func testFencing(t *testing.T, n *realNode) {
	old := n.producer(t, "fenced")
	old.expect(old.offset(5, 1))
	if p := n.producer(t, old.id); p.Producer != (fsm.Producer{ID: old.ID, Epoch: 1}) || p.describe().State != "Empty" {
		t.Errorf("%+v follows %+v", p.Producer, old.Producer)
	}
	old.expectOffsets(true, "-1/0 -1/0")
	for _, req := range []kmsg.Request{old.init(4, 1), old.add(2, "t", 0), old.addOffsets(2), old.end(2, true)} {
		old.expect(req, kerr.ProducerFenced)
		req.SetVersion(req.GetVersion() - 1)
		old.expect(req, kerr.InvalidProducerEpoch)
	}
}

func testBadTransactionRequests(t *testing.T, n *realNode) {
	p := n.producer(t, "bad")
	before, _ := n.State().Transaction(p.id)
	p.expect(p.init(5, 0), kerr.InvalidTransactionTimeout)
	p.expect(p.init(5, 3_600_001), kerr.InvalidTransactionTimeout)
	p.expect(p.add(3, "t", 0, 2), kerr.UnknownTopicOrPartition, kerr.OperationNotAttempted)
	p.expect(p.add(3, fsm.OffsetsTopic.Name, 0), kerr.InvalidTopicException)
	p.expect(&kmsg.AddPartitionsToTxnRequest{Version: 4, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
		TransactionalID: p.id, ProducerID: p.ID,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}}}}},
		kerr.InvalidRequest)
	member := p.offset(5, 1)
	member.MemberID, member.Generation = "m", 1
	p.expect(member, kerr.IllegalGeneration)
	p.Epoch = -1
	p.expect(p.init(5, 1000), kerr.InvalidRequest)
	for id, code := range map[string]*kerr.Error{"": kerr.InvalidRequest, fmt.Sprintf("%1025d", 1): kerr.InvalidRequest,
		"unknown": kerr.InvalidProducerIDMapping} {
		p.id = id
		for _, req := range []kmsg.Request{p.add(3, "t", 0), p.addOffsets(4), p.offset(5, 1), p.end(5, false)} {
			p.expect(req, code)
		}
	}
	if st := n.connect(t, "unknown").describe(kerr.TransactionalIDNotFound); st.ProducerID != 0 || st.StartTimestamp != 0 {
		t.Errorf("got %+v, want zeros like Kafka's", st)
	}
	if after, _ := n.State().Transaction("bad"); after != before {
		t.Errorf("%+v became %+v", before, after)
	}
}

func testTransactionTimeout(t *testing.T, n *realNode) {
	p := n.producer(t, "slow")
	p.expect(p.init(5, 1))
	p.Epoch++
	p.expect(p.offset(5, 1))
	for p.describe().State == "Ongoing" {
		time.Sleep(50 * time.Millisecond)
	}
	p.expectOffsets(true, "-1/0 -1/0")
	p.expect(p.end(5, true), kerr.ProducerFenced)
	if resp := p.expect(p.init(5, 1000)).(*kmsg.InitProducerIDResponse); resp.ProducerEpoch != p.Epoch+1 {
		t.Errorf("continues with %+v after %+v", resp, p.Producer)
	}
}

// KAFKA-17754: the first EndTxn is delayed until the client has repeated it and has opened its next transaction.
func testLateEnding(t *testing.T, n *realNode) {
	delayed, p := n.producer(t, "late"), n.connect(t, "late")
	delayed.expect(delayed.add(3, "t", 0))
	p.Producer = delayed.Producer
	p.expect(p.end(3, true))
	p.expect(p.add(3, "t", 0))
	delayed.conn.send(t, delayed.end(3, true))
	delayed.conn.closed(t)
	p.expect(p.end(3, false))
}

func testListTransactions(t *testing.T, n *realNode) {
	idle, p := n.producer(t, "list-a"), n.producer(t, "list-ab")
	p.expect(p.add(3, "t", 0))
	time.Sleep(2 * time.Millisecond)
	type request = kmsg.ListTransactionsRequest
	all := new("list-a|list-ab")
	for _, row := range []struct {
		req  request
		want string
	}{
		{request{DurationFilterMillis: -1, TransactionalIDPattern: all}, "list-a=Empty list-ab=Ongoing "},
		{request{DurationFilterMillis: -1, TransactionalIDPattern: new("ist-a.?")}, ""},
		{request{DurationFilterMillis: -1, TransactionalIDPattern: all, StateFilters: []string{"Odd", "Empty"}},
			"list-a=Empty "},
		{request{DurationFilterMillis: -1, ProducerIDFilters: []int64{idle.ID, -5}}, "list-a=Empty "},
		{request{DurationFilterMillis: 0, TransactionalIDPattern: all}, "list-ab=Ongoing "},
		{request{DurationFilterMillis: 3_600_000}, ""},
	} {
		got := ""
		row.req.Version = 2
		for _, s := range p.expect(&row.req).(*kmsg.ListTransactionsResponse).TransactionStates {
			got += s.TransactionalID + "=" + s.TransactionState + " "
		}
		if got != row.want {
			t.Errorf("%+v: got %q, want %q", row.req, got, row.want)
		}
	}
	resp := p.expect(&request{Version: 2, TransactionalIDPattern: new("("), StateFilters: []string{"Odd"}},
		kerr.InvalidRegularExpression)
	if unknown := resp.(*kmsg.ListTransactionsResponse).UnknownStateFilters; len(unknown) > 0 {
		t.Errorf("a refusal lists the states %v", unknown)
	}
}

func testWriteTxnMarkers(t *testing.T, n *realNode) {
	p := n.producer(t, "operator")
	marker := func(epoch int16, commit bool, indexes ...int32) kmsg.Request {
		return &kmsg.WriteTxnMarkersRequest{Version: 2, Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: p.ID,
			ProducerEpoch: epoch, Committed: commit,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: indexes}}}}}
	}
	p.expect(marker(0, false, 0), kerr.InvalidTxnState)
	p.expect(p.add(3, "t", 0))
	p.expect(p.offset(5, 7))
	p.expect(marker(0, true, 0), kerr.InvalidRequest)
	p.expect(marker(1, false, 0), kerr.InvalidProducerEpoch)
	p.expect(marker(0, false, 0, 1), kerr.InvalidTxnState)
	p.expect(marker(0, false, 9), kerr.UnknownTopicOrPartition)
	p.expect(marker(0, false))
	if state := p.describe().State; state != "Ongoing" {
		t.Fatalf("after refused markers the transaction is %s", state)
	}
	p.expect(marker(0, false, 0))
	p.expectOffsets(true, "-1/0 -1/0")
	p.expect(p.end(3, true), kerr.ProducerFenced)
	p.expect(p.end(3, false))
}

func testOffsetsByTopicID(t *testing.T, n *realNode) {
	p := n.producer(t, "ids")
	topic, _ := n.State().TopicByName("t")
	fetch := func(id [16]byte, want ...*kerr.Error) kmsg.OffsetFetchResponseGroupTopic {
		g := kmsg.OffsetFetchRequestGroup{Group: p.id, MemberEpoch: -1}
		if id != [16]byte{} {
			g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{TopicID: id, Partitions: []int32{0}}}
		}
		req := &kmsg.OffsetFetchRequest{Version: 10, RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{g}}
		return p.expect(req, want...).(*kmsg.OffsetFetchResponse).Groups[0].Topics[0]
	}
	commit := &kmsg.OffsetCommitRequest{Version: 10, Group: p.id, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{TopicID: [16]byte{9}, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 3}}}}}
	pending := p.offset(6, 5)
	pending.Topics[0].TopicID = [16]byte{9}
	p.expect(commit, kerr.UnknownTopicID)
	p.expect(pending, kerr.UnknownTopicID)
	fetch([16]byte{9}, kerr.UnknownTopicID)

	commit.Topics[0].TopicID, pending.Topics[0].TopicID = topic.ID, topic.ID
	pending.MemberID, pending.Generation = "m", 1
	p.expect(pending, kerr.GroupIDNotFound)
	pending.MemberID, pending.Generation = "", -1
	p.expect(commit)
	if got := fetch([16]byte{}); got.TopicID != topic.ID || got.Partitions[0].Offset != 3 {
		t.Errorf("all offsets: %+v", got)
	}
	p.expect(pending)
	fetch(topic.ID, kerr.UnstableOffsetCommit)
	p.expect(p.end(5, true))
	if got := fetch(topic.ID); got.TopicID != topic.ID || got.Partitions[0].Offset != 5 {
		t.Errorf("after the commit: %+v", got)
	}
}

func testMisroutedClient(t *testing.T, n *realNode) {
	p := n.connect(t, "")
	found := p.expect(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
	expecting := func(cluster *string, node int32) kmsg.Request {
		return &kmsg.ApiVersionsRequest{Version: 5, ClusterID: cluster, NodeID: node}
	}
	self := found.Brokers[0].NodeID
	p.expect(expecting(nil, -1))
	p.expect(expecting(found.ClusterID, self))
	p.expect(expecting(found.ClusterID, self+1), kerr.RebootstrapRequired)
	p.expect(expecting(new("another"), self), kerr.RebootstrapRequired)
	p.expect(expecting(nil, self), kerr.InvalidRequest)
	p.expect(expecting(found.ClusterID, -1), kerr.InvalidRequest)
}

func accepts(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	return err == nil && conn.Close() == nil
}
