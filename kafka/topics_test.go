package kafka

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// recreate deletes a topic, creates it again and returns its new range.
func (c *fakeCluster) recreate(name string) vtop.Range {
	c.t.Helper()
	old, _ := c.nodes[0].State().TopicByName(name)
	mustSucceed(c.t, c.nodes[0].DeleteTopic(context.Background(), old.ID))
	return c.topic(name, 1)[0]
}

func produceByID(id vtop.TopicID, index int32, records []byte) *kmsg.ProduceRequest {
	req := produceRequest(13, -1, "", index, records)
	req.Topics[0].TopicID = id
	return req
}

func fetchByID(version int16, id vtop.TopicID, index int32, offset int64) *kmsg.FetchRequest {
	req := fetchRequest(version, "", index, offset)
	req.Topics[0].TopicID = id
	return req
}

// A recreated topic has a new id. A request for the old topic can reach the new one only by name (J3).
func TestTopicIDs_RecreatedTopicHasNewID(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	first := c.topic("t", 2)[0]
	conn := dial(t, c.nodes[0])
	put := func(id vtop.TopicID, index int32) kmsg.ProduceResponseTopicPartition {
		resp := conn.ask(t, produceByID(id, index, oneBatch("x", nil)))
		if got := resp.(*kmsg.ProduceResponse).Topics[0].TopicID; got != id {
			t.Errorf("the answer is about topic %v, asked for %v", vtop.TopicID(got), id)
		}
		return produced(resp)
	}
	get := func(version int16, id vtop.TopicID, index int32) kmsg.FetchResponseTopicPartition {
		resp := conn.ask(t, fetchByID(version, id, index, 0))
		if got := resp.(*kmsg.FetchResponse).Topics[0].TopicID; got != id {
			t.Errorf("the answer is about topic %v, asked for %v", vtop.TopicID(got), id)
		}
		return fetched(resp)
	}
	if p := put(first.Topic, 0); p.ErrorCode != 0 || p.BaseOffset != 0 {
		t.Fatalf("produce by id: code %d, offset %d", p.ErrorCode, p.BaseOffset)
	}
	wantCode(t, "produce to an unknown range", put(first.Topic, 2).ErrorCode, kerr.UnknownTopicOrPartition)
	wantCode(t, "fetch from an unknown range", get(13, first.Topic, 2).ErrorCode, kerr.UnknownTopicOrPartition)
	second := c.recreate("t")
	for version := int16(13); version <= 18; version++ {
		if p := get(version, first.Topic, 0); p.ErrorCode != kerr.UnknownTopicID.Code || len(p.RecordBatches) > 0 {
			t.Errorf("fetch v%d by the old id: code %d, %d bytes", version, p.ErrorCode, len(p.RecordBatches))
		}
		if p := get(version, second.Topic, 0); p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
			t.Errorf("fetch v%d by the new id: code %d, %d bytes of the old topic", version, p.ErrorCode, len(p.RecordBatches))
		}
	}
	if p := put(first.Topic, 0); p.ErrorCode != kerr.UnknownTopicID.Code || p.ErrorMessage == nil {
		t.Errorf("produce by the old id: code %d", p.ErrorCode)
	}
	wantCode(t, "produce by no id", put(vtop.TopicID{}, 0).ErrorCode, kerr.UnknownTopicID)
	if c.log(second).end != 0 {
		t.Error("a record that was meant for the old topic is in the new one")
	}
}

// A topic can be deleted while a fetch waits, or between two passes of one fetch.
func TestTopicIDs_DeletedWhileAFetchWaits(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	r := c.topic("t", 1)[0]
	conn := dial(t, c.nodes[0])
	req := fetchByID(17, r.Topic, 0, 0)
	req.MaxWaitMillis = 60_000
	conn.send(t, req)
	eventually(t, "parked", func() bool { return c.watched.Load() == 1 && c.fetches.Load() == 1 })
	c.recreate("t")
	c.set(func(c *fakeCluster) { c.wakeLocked(r) })
	if _, resp := conn.receive(t, req); fetched(resp).ErrorCode != kerr.UnknownTopicID.Code {
		t.Fatalf("code %d", fetched(resp).ErrorCode)
	}
}

// createLocked makes a topic of one range under an id that is known beforehand.
func (c *fakeCluster) createLocked(id vtop.TopicID, name string) {
	placed := c.nodes[0].place(1, 1)
	if err := c.applyLocked(&fsm.CreateTopic{ID: id, Name: name, Ranges: placed}); err != nil {
		c.t.Errorf("create: %v", err)
	}
	c.leaseLocked(id, placed, 0)
}

// spyNode calls a hook on every read of the metadata.
type spyNode struct {
	*fakeNode
	look func()
}

func (n *spyNode) State() *fsm.State {
	n.look()
	return n.fakeNode.State()
}

// The client may learn about a new topic from another node before the leader does.
func TestFetch_WaitsAMomentForANewTopic(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	var looks atomic.Int32
	var atSecond atomic.Pointer[func()]
	c.nodes[0].server.node = &spyNode{c.nodes[0], func() {
		if then := atSecond.Load(); looks.Add(1) == 2 && then != nil {
			(*then)()
		}
	}}
	conn := dial(t, c.nodes[0])
	for _, version := range []int16{12, 17} {
		waited := false
		for try := 0; !waited; try++ { // the window is short, so a slow machine may miss it
			id, name := vtop.TopicID(randomUUID()), fmt.Sprintf("late-%d-%d", version, try)
			create := func() { c.set(func(c *fakeCluster) { c.createLocked(id, name) }) }
			looks.Store(0)
			atSecond.Store(&create)
			req := fetchByID(version, id, 0, 0)
			req.Topics[0].Topic = name
			code := fetched(conn.ask(t, req)).ErrorCode
			waited = code == 0
			if try == 50 {
				t.Fatalf("v%d: code %d each time: it does not wait", version, code)
			}
		}
	}
	// Case: the topic is never created.
	atSecond.Store(nil)
	if p := fetched(conn.ask(t, fetchByID(17, randomUUID(), 0, 0))); p.ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("code %d", p.ErrorCode)
	}
}

func TestMetadata_ByID(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	first := c.topic("t", 1)[0]
	conn := dial(t, c.nodes[0])
	ask := func(version int16, topics ...kmsg.MetadataRequestTopic) []kmsg.MetadataResponseTopic {
		req := metadataRequest(version, true)
		req.Topics = topics
		return conn.ask(t, req).(*kmsg.MetadataResponse).Topics
	}
	byID := func(id vtop.TopicID) kmsg.MetadataRequestTopic { return kmsg.MetadataRequestTopic{TopicID: id} }
	byName := kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr("t")}
	for version := int16(12); version <= 13; version++ {
		got := ask(version, byID(first.Topic), byName, byID(first.Topic))
		if len(got) != 1 || *got[0].Topic != "t" || got[0].TopicID != first.Topic || got[0].ErrorCode != 0 ||
			len(got[0].Partitions) != 1 {
			t.Errorf("v%d: %+v: want the topic once", version, got)
		}
	}
	for version := int16(10); version <= 11; version++ {
		for what, topic := range map[string]kmsg.MetadataRequestTopic{"an id": byID(first.Topic), "no name": {}} {
			if got := ask(version, byName, topic); len(got) != 2 || got[0].ErrorCode != kerr.InvalidRequest.Code ||
				got[1].ErrorCode != kerr.InvalidRequest.Code {
				t.Errorf("v%d with %s: %+v", version, what, got)
			}
		}
		if got := ask(version, byName); got[0].TopicID != first.Topic {
			t.Errorf("v%d returns no id", version)
		}
	}
	second := c.recreate("t")
	if got := ask(12, byID(first.Topic)); got[0].ErrorCode != kerr.UnknownTopicID.Code || got[0].Topic != nil ||
		got[0].TopicID != first.Topic {
		t.Errorf("the old id: %+v", got)
	}
	if got := ask(12, byID(second.Topic)); got[0].ErrorCode != 0 {
		t.Errorf("the new id: %+v", got)
	}
	if c.state.TopicCount() != 1 {
		t.Errorf("%d topics: something was created by its id", c.state.TopicCount())
	}
}

func TestMetadata_AuthorizedOperationsOnlyIfAsked(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	for _, asked := range []bool{false, true} {
		req := metadataRequest(8, false)
		req.IncludeClusterAuthorizedOperations, req.IncludeTopicAuthorizedOperations = asked, asked
		resp := dial(t, c.nodes[0]).ask(t, req).(*kmsg.MetadataResponse)
		cluster, topic := int32(-1<<31), int32(-1<<31)
		if asked {
			cluster, topic = 8096, 3576 // the values that Kafka returns without ACLs
		}
		if resp.AuthorizedOperations != cluster || resp.Topics[0].AuthorizedOperations != topic {
			t.Errorf("asked %v: %d and %d, want %d and %d", asked, resp.AuthorizedOperations,
				resp.Topics[0].AuthorizedOperations, cluster, topic)
		}
	}
}

func TestDeleteTopics_ByNameAndByID(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	ids := map[string]vtop.TopicID{}
	for _, name := range []string{"name", "id", "both", "twice", "mixed", "kept"} {
		ids[name] = c.topic(name, 1)[0].Topic
	}
	str := kmsg.StringPtr
	gone := randomUUID()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis = 6, 5000
	cases := []struct {
		name string
		t    kmsg.DeleteTopicsRequestTopic
		want *kerr.Error
	}{
		{"by name", kmsg.DeleteTopicsRequestTopic{Topic: str("name")}, nil},
		{"by id", kmsg.DeleteTopicsRequestTopic{TopicID: ids["id"]}, nil},
		{"by both", kmsg.DeleteTopicsRequestTopic{Topic: str("both"), TopicID: ids["both"]}, kerr.InvalidRequest},
		{"by neither", kmsg.DeleteTopicsRequestTopic{}, kerr.InvalidRequest},
		{"twice", kmsg.DeleteTopicsRequestTopic{Topic: str("twice")}, kerr.InvalidRequest},
		{"twice again", kmsg.DeleteTopicsRequestTopic{Topic: str("twice")}, kerr.InvalidRequest},
		{"once each way", kmsg.DeleteTopicsRequestTopic{Topic: str("mixed")}, kerr.InvalidRequest},
		{"once each way", kmsg.DeleteTopicsRequestTopic{TopicID: ids["mixed"]}, kerr.InvalidRequest},
		{"an unknown name", kmsg.DeleteTopicsRequestTopic{Topic: str("none")}, kerr.UnknownTopicOrPartition},
		{"an unknown id", kmsg.DeleteTopicsRequestTopic{TopicID: gone}, kerr.UnknownTopicID},
	}
	for _, tc := range cases {
		req.Topics = append(req.Topics, tc.t)
	}
	resp := dial(t, c.nodes[0]).ask(t, req).(*kmsg.DeleteTopicsResponse)
	for i, tc := range cases {
		got := resp.Topics[i]
		if err := kerr.ErrorForCode(got.ErrorCode); tc.want == nil && err != nil || tc.want != nil && err != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, err, tc.want)
		}
		if tc.want == nil && (got.Topic == nil || got.TopicID != ids[*got.Topic]) {
			t.Errorf("%s: the answer names %v %v", tc.name, got.Topic, got.TopicID)
		}
	}
	if resp.Topics[9].Topic != nil || resp.Topics[9].TopicID != gone {
		t.Errorf("the unknown id is answered as %+v", resp.Topics[9])
	}
	for _, name := range []string{"name", "id", "both", "twice", "mixed", "kept"} {
		if _, there := c.state.TopicByName(name); there == (name == "name" || name == "id") {
			t.Errorf("topic %s exists: %v", name, there)
		}
	}
	// Case: an old id never deletes the topic that has the name now.
	second := c.recreate("kept")
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: ids["kept"]}}
	if got := dial(t, c.nodes[0]).ask(t, req).(*kmsg.DeleteTopicsResponse).
		Topics[0]; got.ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("the old id: code %d", got.ErrorCode)
	}
	if now, ok := c.state.TopicByName("kept"); !ok || now.ID != second.Topic {
		t.Error("the new topic is gone")
	}
}

// KIP-951: a client that asks the wrong node or uses an old epoch receives the current leader and epoch.
func TestFetch_RefusalNamesTheLeader(t *testing.T) {
	c := newFakeCluster(t, 3, func(cfg *Config) { cfg.LeaderWait = 0 })
	r := c.topic("t", 1)[0]
	other := c.topic("other", 1)[0]
	c.grant(r, "n1", true)
	ask := func(version int16, node int, epoch int32) *kmsg.FetchResponse {
		req := fetchByID(version, r.Topic, 0, 0)
		req.Topics[0].Topic = "t"
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
		second := fetchByID(version, other.Topic, 0, 0).Topics[0]
		second.Topic = "other"
		req.Topics = append(req.Topics, second)
		return dial(t, c.nodes[node]).ask(t, req).(*kmsg.FetchResponse)
	}
	now, _ := c.nodes[0].State().Range(r)
	for version := int16(12); version <= 18; version++ {
		none := kmsg.NewFetchResponseTopicPartition().CurrentLeader
		hint := none
		hint.LeaderID, hint.LeaderEpoch = 1, int32(now.Lease.Epoch)
		for _, tc := range []struct {
			name    string
			node    int
			epoch   int32
			code    *kerr.Error
			brokers int
		}{
			{"the wrong node", 1, -1, kerr.NotLeaderForPartition, 1},
			{"an old epoch", 0, int32(now.Lease.Epoch) - 1, kerr.FencedLeaderEpoch, 1},
			{"a future epoch", 0, int32(now.Lease.Epoch) + 1, kerr.UnknownLeaderEpoch, 0},
		} {
			resp := ask(version, tc.node, tc.epoch)
			want, brokers := none, 0
			if version >= 16 && tc.brokers > 0 {
				want, brokers = hint, 1
			}
			p := fetched(resp)
			if p.ErrorCode != tc.code.Code || p.CurrentLeader.LeaderID != want.LeaderID ||
				p.CurrentLeader.LeaderEpoch != want.LeaderEpoch {
				t.Errorf("v%d %s: code %d, leader %+v, want %+v", version, tc.name, p.ErrorCode, p.CurrentLeader, want)
			}
			if len(resp.Brokers) != brokers || brokers > 0 &&
				(resp.Brokers[0].NodeID != 1 ||
					fmt.Sprintf("%s:%d", resp.Brokers[0].Host, resp.Brokers[0].Port) != c.nodes[0].addr) {
				t.Errorf("v%d %s: brokers %+v", version, tc.name, resp.Brokers)
			}
		}
	}
	// Case: without a leader, the response has no hint.
	c.set(func(c *fakeCluster) { c.down["n1"] = true })
	if resp := ask(17, 1, -1); fetched(resp).CurrentLeader.LeaderID != -1 || len(resp.Brokers) != 0 {
		t.Errorf("a dead leader is named: %+v", resp)
	}
}
