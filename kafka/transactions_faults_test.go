package kafka

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// topic creates a topic with one range, and waits for its leader.
func (n *realNode) topic(t *testing.T, name string) vtop.TopicID {
	t.Helper()
	id, err := n.CreateTopic(t.Context(), name, 1, 1, nil)
	mustSucceed(t, err)
	eventually(t, "a leader", func() bool {
		_, err := n.Engine().EndOffset(vtop.Range{Topic: id}, vtop.AnyEpoch)
		return err == nil
	})
	return id
}

// holdingProxy is between a client and a node. When it is armed, it keeps the next EndTxn and disconnects the client.
// Its own connection to the node stays open, so that it can deliver the request later.
type holdingProxy struct {
	armed atomic.Bool
	held  chan heldRequest
}

type heldRequest struct {
	to    net.Conn
	frame []byte
}

type proxiedConn struct {
	net.Conn
	proxy *holdingProxy
	holds atomic.Bool
}

func (p *holdingProxy) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &proxiedConn{Conn: conn, proxy: p}, nil
}

// Write gets one request at a time from franz-go.
func (c *proxiedConn) Write(frame []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) != kmsg.EndTxn || !c.proxy.armed.Swap(false) {
		return c.Conn.Write(frame)
	}
	c.holds.Store(true)
	c.proxy.held <- heldRequest{c.Conn, slices.Clone(frame)}
	return 0, io.EOF
}

func (c *proxiedConn) Close() error {
	if c.holds.Load() {
		return nil
	}
	return c.Conn.Close()
}

// release delivers the held request, and waits until the node has answered it or has closed the connection.
func (p *holdingProxy) release(t *testing.T) {
	if len(p.held) == 0 {
		t.Fatal("the proxy has held no request")
	}
	held := <-p.held
	defer held.to.Close()
	held.to.SetDeadline(time.Now().Add(hangTimeout))
	mustSucceed(t, errOf(held.to.Write(held.frame)))
	if _, err := bufio.NewReader(held.to).ReadByte(); isTimeout(err) {
		t.Fatal(err)
	}
}

// Jepsen on Bufstream, KAFKA-17754: a proxy holds EndTxn. The client repeats it and begins its next transaction, and
// then the proxy releases it. A late commit must cause no aborted read, and a late abort no lost write.
func TestTransactions_DelayedEnding(t *testing.T) {
	n := startRealNode(t)
	for generation, versions := range []*kversion.Versions{kversion.V3_0_0(), kversion.V4_1_0()} {
		for commit, want := range map[bool][]string{true: {"first", "last"}, false: {"before", "after", "last"}} {
			name := fmt.Sprintf("v%d-commit-%t", generation+1, commit)
			t.Run(name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
				defer cancel()
				n.topic(t, name)
				proxy := &holdingProxy{held: make(chan heldRequest, 1)}
				r := clientRun{t, ctx, name, []kgo.Opt{kgo.SeedBrokers(n.addr), kgo.MaxVersions(versions)}}
				cl := r.client(kgo.TransactionalID(name), kgo.Dialer(proxy.dial))
				r.write(cl, "first")
				proxy.armed.Store(true)
				mustSucceed(r.t, cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
				r.write(cl, "before")
				proxy.release(t)
				mustSucceed(r.t, cl.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte("after")}).FirstErr())
				mustSucceed(r.t, cl.EndTransaction(ctx, kgo.TransactionEndTry(!commit)))
				r.write(cl, "last")
				mustSucceed(r.t, cl.EndTransaction(ctx, kgo.TryCommit))
				r.expectCommitted(name, want...)
			})
		}
	}
}

// producerAt starts producers with one id until it has the given epoch. Concurrent requests share a Raft entry.
func (n *realNode) producerAt(t *testing.T, id string, epoch int16) *rawProducer {
	coordinator, err := n.Transactions()
	mustSucceed(t, err)
	var wg sync.WaitGroup
	var started atomic.Int32
	for range 2000 {
		wg.Go(func() {
			for started.Add(1) <= int32(epoch) {
				if _, err := coordinator.Init(t.Context(), id, fsm.Producer{}, 60_000); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	p := n.producer(t, id)
	if p.Epoch != epoch {
		t.Fatalf("producer %+v, want epoch %d", p.Producer, epoch)
	}
	return p
}

// KAFKA-18660, KAFKA-19367, KAFKA-20090: records and markers with the last epochs reach the log and its readers.
// FLINK-40689: a restored job repeats its commit with EndTxn 4, after that commit has changed the producer id.
func TestTransactions_LastEpochs(t *testing.T) {
	n := startRealNode(t)
	p := n.producerAt(t, "old", math.MaxInt16-2)
	id := p.ID
	for i, commit := range []bool{false, true, true} {
		p.expect(p.produce(12, "t", 0, fmt.Sprint(i), 0))
		next := p.expect(p.end(5, commit)).(*kmsg.EndTxnResponse)
		restored := n.connect(t, p.id)
		restored.Producer = p.Producer
		again := restored.expect(restored.end(5, commit)).(*kmsg.EndTxnResponse)
		restored.expect(restored.end(4, commit))
		restored.expect(restored.end(4, !commit), kerr.InvalidTxnState)
		restored.expect(restored.produce(12, "t", 1, "late", 0), kerr.InvalidProducerEpoch)
		p.Producer = fsm.Producer{ID: next.ProducerID, Epoch: next.ProducerEpoch}
		if (p.ID == id) != (i == 0) || p.Epoch != []int16{math.MaxInt16 - 1, 0, 1}[i] || again.ProducerID != p.ID ||
			again.ProducerEpoch != p.Epoch {
			t.Fatalf("%+v follows %+v, and the repeat gets %+v", p.Producer, restored.Producer, again)
		}
	}
	p.expectRead(12, "t", 0, "1 2/6/6")
}

// redpanda#6423: a producer dies after TxnOffsetCommit, and its successor has another transactional id, so nothing
// fences the first one.
func TestTransactions_OffsetsOfADeadProducerBecomeStable(t *testing.T) {
	n := startRealNode(t)
	dead, next := n.producer(t, "start-1"), n.producer(t, "start-2")
	dead.expect(dead.init(5, 500))
	dead.Epoch++
	offset := dead.offset(5, 9)
	offset.Group = next.id
	dead.expect(offset)
	dead.conn.Close()
	next.expect(next.offset(5, 3))
	next.expect(next.end(5, true))
	eventually(t, "the timeout", func() bool { return !n.State().HasPendingOffsets(next.id) })
	next.expectOffsets(true, "3/0 -1/0")
}

// A topic of an open transaction is deleted and created again. The rest commits, and the new topic gets no marker.
func TestTransactions_TopicIsDeleted(t *testing.T) {
	n := startRealNode(t)
	p, id := n.producer(t, "p"), n.topic(t, "gone")
	p.expect(p.produce(12, "gone", 0, "deleted", 0))
	p.expect(p.produce(12, "t", 0, "kept", 0))
	p.expect(p.offset(5, 4))
	mustSucceed(t, n.DeleteTopic(t.Context(), id))
	n.topic(t, "gone")
	p.expect(p.end(5, true))
	p.expectRead(12, "t", 0, "kept/2/2")
	p.expectRead(12, "gone", 0, "/0/0")
	p.expectOffsets(true, "4/0 -1/0")
}

// copyMetadata replaces the metadata of one stopped node's directory with that of another.
func copyMetadata(t *testing.T, from, to string) {
	for _, name := range []string{"raft", "meta"} {
		mustSucceed(t, os.RemoveAll(filepath.Join(to, name)))
		mustSucceed(t, os.CopyFS(filepath.Join(to, name), os.DirFS(filepath.Join(from, name))))
	}
}

// vtopd recover continues from a disk whose metadata is behind its records. It lacks the commit of one transaction,
// whose marker is in the log, and everything about another one.
func TestTransactions_RecoveryOfTheMetadata(t *testing.T) {
	dir, behind := t.TempDir(), t.TempDir()
	n := startRealNodeIn(t, dir)
	marked, open := n.producer(t, "marked"), n.producer(t, "open")
	for _, p := range []*rawProducer{marked, open} {
		p.expect(p.produce(12, "t", 0, p.id, 0))
		p.expect(p.offset(5, 7))
	}
	restart := func(meanwhile func()) {
		n.stop()
		meanwhile()
		n = startRealNodeIn(t, dir)
		marked.conn, open.conn = n.connect(t, "").conn, n.connect(t, "").conn
	}
	restart(func() { copyMetadata(t, dir, behind) })
	marked.expect(marked.end(5, true))
	marked.expectRead(12, "t", 0, "marked/1/3")
	lost := n.producer(t, "lost")
	lost.expect(lost.produce(12, "t", 0, lost.id, 0))
	restart(func() {
		copyMetadata(t, behind, dir)
		plan, err := cluster.PlanRecovery(dir, nil, hclog.NewNullLogger())
		mustSucceed(t, err)
		defer plan.Close()
		if err := plan.Apply(); err != nil || fmt.Sprint(plan.Committed, plan.Aborted) != "[marked] [open]" {
			t.Fatalf("commits %v and aborts %v: %v", plan.Committed, plan.Aborted, err)
		}
	})
	topic, _ := n.State().TopicByName("t")
	rg, _ := n.State().Range(vtop.Range{Topic: topic.ID})
	marked.expectRead(12, "t", 0, fmt.Sprintf("marked/%d/%[1]d", rg.Gaps.Next()+2)) // two aborts follow the gap
	if o, _ := n.State().Offset("marked", rg.ID); o == nil || o.Offset != 7 {
		t.Errorf("the committed offset is %+v, want 7", o)
	}
	marked.expectOffsets(true, fmt.Sprint(rg.Gaps.Next(), "/0 -1/0")) // 7 is in the gap
	open.expectOffsets(true, "-1/0 -1/0")
	marked.expect(marked.end(5, true))
	open.expect(open.end(5, true), kerr.ProducerFenced) // librdkafka reads INVALID_PRODUCER_ID_MAPPING as "not committed"
	if next := n.producer(t, "new"); next.ID <= lost.ID {
		t.Errorf("producer id %d follows %d", next.ID, lost.ID)
	}
	if orphans := n.Engine().Metrics().OrphanedSpans; orphans != 1 {
		t.Errorf("%d spans were aborted without a decision, want 1", orphans)
	}
}
