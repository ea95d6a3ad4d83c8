package kafka

import (
	"bytes"
	"context"
	"math"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/traffic"
)

// metadataOn builds a response without a connection, and without waiting.
func metadataOn(n *fakeNode, req *kmsg.MetadataRequest) *metadataResponse {
	c := &conn{server: n.server, port: n.server.firstPort(), traffic: &traffic.Conn{}}
	f := &frame{conn: c, api: n.server.api(kmsg.Metadata)}
	call := &call{server: n.server, node: n, frame: f}
	return (&metadataCall{call: call, req: req, all: req.Topics == nil}).metadata()
}

func TestMetadata_EncodesLikeKmsg(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	ranges := c.topic("t", 2)
	c.grant(ranges[1], "n2", true)
	c.set(func(c *fakeCluster) { c.down["n1"] = true })
	v := viewOf(c.nodes[1])
	first, _ := v.state.Range(ranges[0])
	second, _ := v.state.Range(ranges[1])
	want := kmsg.MetadataResponse{
		ClusterID: new(v.state.Cluster().ID.String()), ControllerID: 3, AuthorizedOperations: math.MinInt32,
		Topics: []kmsg.MetadataResponseTopic{
			{Topic: new("none"), ErrorCode: kerr.UnknownTopicOrPartition.Code, AuthorizedOperations: topicOperations},
			{Topic: new("t"), TopicID: first.ID.Topic, AuthorizedOperations: topicOperations},
		},
	}
	want.Topics[1].Partitions = []kmsg.MetadataResponseTopicPartition{
		{ErrorCode: kerr.LeaderNotAvailable.Code, Leader: -1, LeaderEpoch: int32(first.LastEpoch),
			Replicas: []int32{1, 2, 3}, ISR: []int32{2, 3}, OfflineReplicas: []int32{1}},
		{Partition: 1, Leader: 2, LeaderEpoch: int32(second.LastEpoch),
			Replicas: []int32{2, 3, 1}, ISR: []int32{2, 3}, OfflineReplicas: []int32{1}},
	}
	for _, b := range v.brokers() {
		want.Brokers = append(want.Brokers,
			kmsg.MetadataResponseBroker{NodeID: b.id, Host: b.host, Port: b.port, Rack: b.rack})
	}
	for want.Version = range int16(14) {
		req := metadataRequest(want.Version, false, "none", "t")
		req.IncludeTopicAuthorizedOperations = true
		if got := metadataOn(c.nodes[1], req).AppendTo(nil); !bytes.Equal(got, want.AppendTo(nil)) {
			t.Errorf("v%d:\n got %x\nwant %x", want.Version, got, want.AppendTo(nil))
		}
	}
}

func TestMetadata_ReusesATopicUntilSomethingChanges(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	r := c.topic("t", 20)[0]
	encoded := func(topics ...string) []byte {
		return metadataOn(c.nodes[1], metadataRequest(9, false, topics...)).topics[0].ranges.bytes
	}
	c.judged.Store(0)
	last := encoded()
	if n := c.judged.Load(); n != 3 {
		t.Errorf("%d liveness checks for 3 nodes", n)
	}
	rg, _ := viewOf(c.nodes[1]).state.Range(vtop.Range{Topic: r.Topic, Index: 1})
	floor := fsm.FloorReport{Range: rg.ID, Epoch: rg.Lease.Epoch, Config: rg.ConfigVersion, Floor: 1, LogEnd: 1}
	c.mustApply(&fsm.ReportFloors{Items: []fsm.FloorReport{floor}})
	if again := encoded("t"); &again[0] != &last[0] {
		t.Error("the topic was encoded again, although only a floor has changed")
	}
	c.grant(c.topic("u", 1)[0], "n3", true)
	if again := encoded("t"); &again[0] != &last[0] {
		t.Error("the topic was encoded again, although only another topic has changed")
	}
	for i, change := range []func(){
		func() { c.grant(r, "n2", true) },
		func() { c.set(func(c *fakeCluster) { c.down["n3"] = true }) },
		func() { c.set(func(c *fakeCluster) { c.down["n2"] = true }) }, // its own lease time has passed
	} {
		change()
		if bytes.Equal(encoded(), last) {
			t.Errorf("the response is stale after change %d", i)
		}
		last = encoded()
		if again := encoded(); &again[0] != &last[0] {
			t.Errorf("the topic is not reused after change %d", i)
		}
	}
}

func TestRangeCache_IsBounded(t *testing.T) {
	var c rangeCache
	large := encodedRanges{bytes: make([]byte, 1<<20)}
	for range 100 {
		c.put(viewKey{index: 2}, topicVersion{topic: randomUUID()}, large)
	}
	c.put(viewKey{index: 1}, topicVersion{}, large)
	if want := maxCacheBytes>>20 - 1; len(c.topics) != want {
		t.Errorf("%d topics of 1 MiB, want %d (I13)", len(c.topics), want)
	}
}

func TestRangeCache_KeepsTheNewestRangesOfATopic(t *testing.T) {
	var c rangeCache
	for _, index := range []uint64{1, 3, 2} {
		c.put(viewKey{}, topicVersion{}, encodedRanges{index: index, bytes: make([]byte, 100)})
	}
	if got, _ := c.get(viewKey{}, topicVersion{}); got.index != 3 || c.bytes != got.memory() {
		t.Errorf("index %d in %d bytes, want 3 in %d", got.index, c.bytes, got.memory())
	}
}

func TestMetadata_WaitsForTheNewHolder(t *testing.T) {
	for name, kill := range map[string]func(*fakeCluster){
		"the heartbeats show the death": func(c *fakeCluster) { c.down["n1"] = true },
		"only a ping shows the death":   func(c *fakeCluster) { c.pingErrs = map[vtop.NodeName]error{"n1": syscall.EPIPE} },
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, 3, patientServer)
			r := c.topic("t", 1)[0]
			c.set(kill)
			conn, req := dial(t, c.nodes[1]), metadataRequest(9, false)
			conn.send(t, req)
			eventually(t, "it waits", func() bool { return c.watched.Load()+c.pings.Load() > 0 })
			c.grant(r, "n3", false)
			_, resp := conn.receive(t, req)
			if p := resp.(*kmsg.MetadataResponse).Topics[0].Partitions[0]; p.Leader != 3 {
				t.Errorf("leader %d, want 3", p.Leader)
			}
		})
	}
}

// No Metadata request may have seen the leader that a range had between two losses.
func TestLeaderTable_ALossInALaterEpochIsRecent(t *testing.T) {
	var table leaderTable
	table.fresh(&fsm.Range{LastEpoch: 1}, time.Now().Add(-time.Minute))
	if !table.fresh(&fsm.Range{LastEpoch: 2}, time.Now()) {
		t.Error("requests do not wait for the second failover")
	}
}

func TestPinger_DelaysRequestsOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pinger
		for _, step := range []struct {
			name        string
			after, age  time.Duration
			incarnation vtop.Incarnation
			err         error
			pings       int64
			fails       bool
		}{
			{"the process has died", 0, 0, 1, syscall.EPIPE, 1, true},
			{"an earlier request shares the ping", 0, time.Millisecond, 1, nil, 0, true},
			{"it has been dead for long", freshLoss, 0, 1, syscall.EPIPE, 1, false},
			{"the next process has died", 0, 0, 2, syscall.EPIPE, 1, true},
			{"it was a false alarm", 0, 0, 2, nil, 1, false},
			{"the node is silent", 0, 0, 2, context.DeadlineExceeded, 1, false},
			{"a silent node gets no pings", time.Second, 0, 2, nil, 0, false},
			{"pings resume", pingPause, 0, 2, nil, 1, false},
		} {
			time.Sleep(step.after)
			c := &fakeCluster{pingErrs: map[vtop.NodeName]error{"n1": step.err}}
			fails := p.fails(t.Context(), &fakeNode{c: c}, process{"n1", step.incarnation}, time.Now().Add(-step.age))
			if fails != step.fails || c.pings.Load() != step.pings {
				t.Errorf("%s: %t after %d pings, want %t after %d", step.name, fails, c.pings.Load(), step.fails, step.pings)
			}
		}
	})
}
