package kafka

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// A client may learn of a new leader or topic before the node that it asks. A refusal would cost it a whole back-off,
// so the node catches up with the metadata first, once for a request.
func TestNotLeader_NodeCatchesUpBeforeItRefuses(t *testing.T) {
	for _, tc := range []struct {
		name      string
		topic     string
		committed func(c *fakeCluster, r vtop.Range) // the change that the node has not applied yet
		noQuorum  bool
		code      int16
	}{
		{"the lease moved here", "t", func(c *fakeCluster, r vtop.Range) { c.grant(r, "n2", true) }, false, 0},
		{"another node leads", "t", nil, false, kerr.NotLeaderForPartition.Code},
		{"another node leads, and the Raft leader does not answer", "t", nil, true, kerr.NotLeaderForPartition.Code},
		{"the topic is new", "new", func(c *fakeCluster, _ vtop.Range) { c.grant(c.topic("new", 1)[0], "n2", true) },
			false, 0},
		{"the topic does not exist", "new", nil, false, kerr.UnknownTopicOrPartition.Code},
		{"no such topic is known, and the Raft leader does not answer", "new", nil, true,
			kerr.NotLeaderForPartition.Code},
	} {
		for _, api := range []string{"Produce", "Fetch", "ListOffsets", "OffsetForLeaderEpoch"} {
			t.Run(api+"/"+tc.name, func(t *testing.T) {
				c := newFakeCluster(t, 2, patientServer)
				r := c.topic("t", 1)[0]
				if tc.committed != nil {
					c.committed = func() { tc.committed(c, r) }
				}
				c.noQuorum = tc.noQuorum
				conn := dial(t, c.nodes[1])
				var code int16
				switch api {
				case "Produce":
					code = produced(conn.ask(t, produceRequest(10, -1, tc.topic, 0, oneBatch("x", nil)))).ErrorCode
				case "ListOffsets":
					code = endCode(t, c.nodes[1], tc.topic)
				case "OffsetForLeaderEpoch":
					code = epochEndCode(t, c.nodes[1], tc.topic)
				default:
					code = fetched(conn.ask(t, fetchRequest(11, tc.topic, 0, 0))).ErrorCode
				}
				if code != tc.code || c.catchUps.Load() != 1 {
					t.Errorf("code %d after %d catch-ups, want %d after one", code, c.catchUps.Load(), tc.code)
				}
			})
		}
	}
}

// Each request to a deleted topic costs one catch-up, which concurrent requests share (cluster/meta:
// TestSharedReads). Requests to other topics on the same connection cost none.
func TestNotLeader_DeletedTopicDoesNotDelayOthers(t *testing.T) {
	c, conn := dialTopic(t, 1, "t", 1)
	const requests = 20
	for range requests {
		conn.send(t, produceRequest(9, -1, "gone", 0, oneBatch("x", nil)),
			produceRequest(9, -1, "t", 0, oneBatch("x", nil)))
		for _, want := range []int16{kerr.UnknownTopicOrPartition.Code, 0} {
			_, resp := conn.receive(t, &kmsg.ProduceRequest{Version: 9})
			if p := produced(resp); p.ErrorCode != want {
				t.Fatalf("code %d, want %d", p.ErrorCode, want)
			}
		}
	}
	if n := c.catchUps.Load(); n != requests {
		t.Errorf("%d catch-ups for %d requests to a topic that does not exist", n, requests)
	}
}

// The id of a deleted topic is never reused, so the node need not catch up before it rejects the id.
func TestNotLeader_DeletedIDNeedsNoCatchUp(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	id := c.topic("t", 1)[0].Topic
	c.apply(&fsm.DeleteTopic{ID: id})
	req := produceRequest(13, -1, "t", 0, oneBatch("x", nil))
	req.Topics[0].TopicID = id
	if p := produced(dial(t, c.nodes[0]).ask(t, req)); p.ErrorCode != kerr.UnknownTopicID.Code || c.catchUps.Load() != 0 {
		t.Errorf("code %d after %d catch-ups", p.ErrorCode, c.catchUps.Load())
	}
}

// endCode asks a node for the end offset of range 0, and returns the error code.
func endCode(t *testing.T, n *fakeNode, topic string) int16 {
	req := &kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: latestTimestamp}}}}}
	return dial(t, n).ask(t, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode
}

// epochEndCode is like endCode for the end of the first epoch.
func epochEndCode(t *testing.T, n *fakeNode, topic string) int16 {
	ranges := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: 1}}
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 3, ReplicaID: -1,
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic, Partitions: ranges}}}
	return dial(t, n).ask(t, req).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode
}

func TestListOffsets_WaitsForThePromotion(t *testing.T) { askDuringPromotion(t, endCode) }

func TestOffsetForLeaderEpoch_WaitsForThePromotion(t *testing.T) { askDuringPromotion(t, epochEndCode) }

func askDuringPromotion(t *testing.T, ask func(*testing.T, *fakeNode, string) int16) {
	c := newFakeCluster(t, 1, patientServer)
	r := c.topic("t", 1)[0]
	c.grant(r, "n1", false)
	c.committed = func() { time.AfterFunc(50*time.Millisecond, func() { c.grant(r, "n1", true) }) }
	if code := ask(t, c.nodes[0], "t"); code != 0 {
		t.Errorf("code %d", code)
	}
}

// A node that was paused finds thousands of requests in a connection. If each refusal waited for the delays of the
// others, the client would time out.
func TestNotLeader_ABacklogOfRequestsIsAnswered(t *testing.T) {
	t.Parallel()
	const backlog = 2000
	c := newFakeCluster(t, 2, patientServer)
	c.topic("t", 1)
	conn, req := dial(t, c.nodes[1]), produceRequest(3, -1, "t", 0, oneBatch("x", nil))
	go func() { _, _ = conn.Write(bytes.Repeat(encodeRequest(req, 1), backlog)) }() // receive notices a failure
	for range backlog {
		_, resp := conn.receive(t, req)
		wantCode(t, "produce", produced(resp).ErrorCode, kerr.NotLeaderForPartition)
	}
	if n := c.catchUps.Load(); n > backlog/2 {
		t.Errorf("%d catch-ups for %d requests", n, backlog)
	}
}
