package kafka

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

const (
	java, rdkafka, franz = "apache-kafka-java", "librdkafka", "kgo"
	notLeader            = "NOT_LEADER_FOR_PARTITION"
	// writer is a producer that has written to the range of the silent node.
	writer = 7
)

// watchedNode declares the nodes silent that are down.
type watchedNode struct{ *fakeNode }

func (n watchedNode) DeclaredSilent(name vtop.NodeName) bool { return !n.Alive(name) }

// detourCluster has the topic "t". n1 leads its ranges 0 and 1, and n2 range 2. Only n1 watches for silent nodes.
type detourCluster struct {
	*fakeCluster
	t      *testing.T
	ranges []vtop.Range
	// ahead is how far the clock of the watch is ahead.
	ahead time.Duration
}

func newDetourCluster(t *testing.T) *detourCluster {
	c := &detourCluster{fakeCluster: newFakeCluster(t, 3, nil), t: t}
	c.ranges = c.topic("t", 3)
	c.grant(c.ranges[2], "n2", true)
	first := oneBatch("x", &batch.Producer{ID: writer})
	if p := produced(dial(t, c.nodes[1]).ask(t, produceRequest(9, -1, "t", 2, first))); p.ErrorCode != 0 {
		t.Fatalf("the first batch got %+v", p)
	}
	c.observe(0)
	return c
}

func (c *detourCluster) observe(after time.Duration) []vtop.NodeName {
	c.ahead += after
	return c.nodes[0].server.detours.Observe(watchedNode{c.nodes[0]}, time.Now().Add(c.ahead))
}

func (c *detourCluster) setDown(name vtop.NodeName, down bool) {
	c.set(func(c *fakeCluster) { c.down[name] = down })
}

func (c *detourCluster) moveSlots(to vtop.NodeName) {
	for slot := range fsm.Slot(fsm.GroupSlots) {
		c.moveSlot(slot, to)
	}
}

// silence lets n2 fall silent, and moves its work.
func (c *detourCluster) silence() {
	c.t.Helper()
	c.setDown("n2", true)
	c.moveSlots("n1")
	c.grant(c.ranges[2], "n3", true)
	if moved := c.observe(0); fmt.Sprint(moved) != "[n2]" {
		c.t.Fatalf("a detour has begun for %v, want n2", moved)
	}
}

func (c *detourCluster) connect(software string) *rawConn {
	conn := dial(c.t, c.nodes[0])
	conn.ask(c.t, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
	return conn
}

func (c *detourCluster) epoch(index int32) int32 {
	r, _ := c.nodes[0].State().Range(c.ranges[index])
	return int32(r.LastEpoch)
}

// describe returns an answer as "CODE to LEADER+LENT", and the brokers as "ID@NODE".
func (c *detourCluster) describe(index int32, code int16, leader, epoch int32, brokers []broker) string {
	words := []string{codeText(code)}
	if leader >= 0 {
		words = append(words, fmt.Sprintf("to %d%+d", leader, epoch-c.epoch(index)))
	}
	for _, b := range brokers {
		for _, n := range c.nodes {
			if n.addr == fmt.Sprint(b.host, ":", b.port) && *b.rack == "rack-"+string(n.name) {
				words = append(words, fmt.Sprint(b.id, "@", n.name))
			}
		}
	}
	return strings.TrimSpace(strings.Join(words, " "))
}

func (c *detourCluster) produce(conn *rawConn, version int16, producer *batch.Producer) string {
	resp := conn.ask(c.t, produceRequest(version, -1, "t", 0, oneBatch("x", producer))).(*kmsg.ProduceResponse)
	var brokers []broker
	for _, b := range resp.Brokers {
		brokers = append(brokers, broker{b.NodeID, b.Host, b.Port, b.Rack})
	}
	p := produced(resp)
	return c.describe(0, p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, brokers)
}

// fetchOf reads ranges from their start, with epochs that are higher than the true ones by lent.
func (c *detourCluster) fetchOf(version int16, lent int32, indexes ...int32) *kmsg.FetchRequest {
	req := fetchRequest(version, "t", 0, 0)
	topic, model := &req.Topics[0], req.Topics[0].Partitions[0]
	topic.TopicID, topic.Partitions = c.ranges[0].Topic, nil
	for _, index := range indexes {
		model.Partition, model.CurrentLeaderEpoch = index, c.epoch(index)+lent
		topic.Partitions = append(topic.Partitions, model)
	}
	return req
}

// fetchAnswer describes the first range. The others must have no error.
func (c *detourCluster) fetchAnswer(answer kmsg.Response) string {
	resp := answer.(*kmsg.FetchResponse)
	var brokers []broker
	for _, b := range resp.Brokers {
		brokers = append(brokers, broker{b.NodeID, b.Host, b.Port, b.Rack})
	}
	for _, p := range resp.Topics[0].Partitions[1:] {
		if p.ErrorCode != 0 || p.CurrentLeader.LeaderID >= 0 {
			c.t.Errorf("a further range got %+v", p)
		}
	}
	p := fetched(resp)
	return strings.TrimSpace(codeText(resp.ErrorCode) + " " +
		c.describe(p.Partition, p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, brokers))
}

func (c *detourCluster) fetch(conn *rawConn) string {
	return c.fetchAnswer(conn.ask(c.t, c.fetchOf(16, 0, 0, 1)))
}

func (c *detourCluster) want(what, got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func (c *detourCluster) stored() (n int) {
	c.set(func(f *fakeCluster) { n = len(f.log(c.ranges[0]).batches) })
	return n
}

const (
	standsIn = "to 1+0 2@n1 1@n1 3@n3"
	moves    = notLeader + " to 1+1 2@n1 1@n1 3@n3"
)

func TestDetour_Produce(t *testing.T) {
	for _, tc := range []struct {
		name, software string
		version        int16
		producer       *batch.Producer
		want           string
	}{
		{"librdkafka", rdkafka, 10, nil, standsIn},
		{"librdkafka without hints", rdkafka, 9, nil, ""},
		{"franz-go", franz, 12, &batch.Producer{ID: writer}, moves},
		{"franz-go without hints", franz, 9, &batch.Producer{ID: writer}, ""},
		{"franz-go without idempotence", franz, 12, nil, ""},
		{"franz-go that the failure does not concern", franz, 12, &batch.Producer{ID: writer + 1}, ""},
		{"Java", java, 12, &batch.Producer{ID: writer}, ""},
		{"another client", "sarama", 12, &batch.Producer{ID: writer}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newDetourCluster(t)
			conn := c.connect(tc.software)
			c.silence()
			c.want("the first request", c.produce(conn, tc.version, tc.producer), tc.want)
			if refused := tc.want == moves; refused != (c.stored() == 0) {
				t.Errorf("the range has %d batches after the answer %q", c.stored(), tc.want)
			}
			c.want("the second request", c.produce(conn, tc.version, tc.producer), "")
			c.want("a new connection", c.produce(c.connect(tc.software), tc.version, tc.producer), "")
		})
	}
}

// The batches behind a refused one must get an error after which the client keeps its sequence.
func TestDetour_KeepsTheOrderOfPipelinedBatches(t *testing.T) {
	c := newDetourCluster(t)
	conn := c.connect(franz)
	sequence := func(n int32) string { return c.produce(conn, 12, &batch.Producer{ID: writer, Sequence: n}) }
	c.want("batch 0", sequence(0), "")
	c.silence()
	for i, want := range []string{moves, notLeader, "", ""} {
		c.want(fmt.Sprint("request ", i), sequence(1+int32(i%2)), want)
	}
	if c.stored() != 3 {
		t.Errorf("the range has %d batches, want 3", c.stored())
	}
}

func TestDetour_Fetch(t *testing.T) {
	for _, tc := range []struct {
		name, software string
		version        int16
		ranges         []int32
		want           string
	}{
		{"Java", java, 17, []int32{0, 1}, notLeader},
		{"Java without hints", java, 12, []int32{0, 1}, notLeader},
		{"librdkafka", rdkafka, 16, []int32{0, 1}, standsIn},
		{"librdkafka without hints", rdkafka, 15, []int32{0, 1}, ""},
		{"franz-go", franz, 18, []int32{0, 1}, moves},
		{"franz-go with one range", franz, 16, []int32{0}, "INVALID_FETCH_SESSION_EPOCH " + moves},
		{"another client", "sarama", 16, []int32{0, 1}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newDetourCluster(t)
			c.produce(dial(t, c.nodes[0]), 9, nil)
			conn, req := c.connect(tc.software), c.fetchOf(tc.version, 0, tc.ranges...)
			c.silence()
			resp := conn.ask(t, req)
			c.want("the first request", c.fetchAnswer(resp), tc.want)
			if p := fetched(resp); (p.ErrorCode == 0) != (len(p.RecordBatches) > 0) {
				t.Errorf("the range has the code %d and %d bytes", p.ErrorCode, len(p.RecordBatches))
			}
			c.want("the second request", c.fetchAnswer(conn.ask(t, req)), "")
			c.want("a new connection", c.fetchAnswer(c.connect(tc.software).ask(t, req)), "")
		})
	}
}

func TestDetour_OnlyLibrdkafkaGetsAFollowUp(t *testing.T) {
	for software, want := range map[string]string{rdkafka: notLeader, java: "", franz: ""} {
		c := newDetourCluster(t)
		conn := c.connect(software)
		c.silence()
		c.observe(time.Minute) // the pause counts from the step
		c.fetch(conn)
		c.observe(time.Second / 2)
		c.want(software+", too early", c.fetch(conn), "")
		c.observe(time.Second / 2)
		c.want(software+", a write", c.produce(conn, 10, nil), "")
		c.want(software, c.fetch(conn), want)
		c.observe(time.Second)
		c.want(software+", afterwards", c.fetch(conn), "")
	}
}

func TestDetour_EndsAWaitingFetch(t *testing.T) {
	c := newDetourCluster(t)
	conn, req := c.connect(franz), c.fetchOf(16, 0, 0, 1)
	req.MaxWaitMillis = int32(2 * hangTimeout.Milliseconds())
	conn.send(t, req)
	eventually(t, "the fetch waits", func() bool { return c.fetches.Load() >= 2 })
	c.silence()
	_, resp := conn.receive(t, req)
	c.want("the fetch", c.fetchAnswer(resp), moves)
}

func TestDetour_ShowsNothingOfAForbiddenTopic(t *testing.T) {
	c := newDetourCluster(t)
	conn := c.connect(rdkafka)
	c.mustApply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	c.mustApply(&fsm.SetACLMode{Mode: acl.Enforce})
	c.silence()
	c.want("Fetch", c.fetchAnswer(conn.ask(t, c.fetchOf(16, 0, 0))), "TOPIC_AUTHORIZATION_FAILED")
	c.want("Produce", c.produce(conn, 10, nil), "TOPIC_AUTHORIZATION_FAILED")
}

func TestDetour_ShareFetch(t *testing.T) {
	for software, want := range map[string]string{java: notLeader, rdkafka: notLeader, "other": "",
		franz: notLeader + " to 1+1 2@n1 1@n1"} {
		q := newQueueCluster(t, 1, nil)
		c := &detourCluster{fakeCluster: q.fakeCluster, t: t, ranges: q.ranges}
		w := &worker{rawConn: c.connect(software), c: q, id: "first"}
		q.write(0, 1, 1, nil)
		q.want(w.fetch(), "0:0-0#1")
		c.observe(0)
		c.setDown("n2", true)
		c.moveSlots("n1")
		c.observe(0)
		q.write(0, 1, 1, nil)
		req := w.fetchRequest()
		req.Topics[0].Partitions[0].AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
			{AcknowledgeTypes: []int8{1}}}
		resp := w.ask(t, req).(*kmsg.ShareFetchResponse)
		var brokers []broker
		for _, b := range resp.NodeEndpoints {
			brokers = append(brokers, broker{b.NodeID, b.Host, b.Port, b.Rack})
		}
		p := resp.Topics[0].Partitions[0]
		c.want(software, c.describe(0, p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, brokers), want)
		if p.AcknowledgeErrorCode != 0 {
			t.Errorf("%s: the acknowledgement got the code %d", software, p.AcknowledgeErrorCode)
		}
		if want != "" { // the step has cost the record no delivery
			q.want(w.fetch(), "0:1-1#1")
		}
	}
}

// For a while, franz-go may use the epoch and the broker id that it was given. No other client may.
func TestDetour_HonoursWhatItHasLent(t *testing.T) {
	c := newDetourCluster(t)
	answers := func(software string, lent int32) string {
		conn, epoch := c.connect(software), c.epoch(0)+lent
		ends := &kmsg.OffsetForLeaderEpochRequest{Version: 4, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "t",
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: epoch, LeaderEpoch: 1}}}}}
		list := &kmsg.ListOffsetsRequest{Version: 7, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t",
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: epoch, Timestamp: -1}}}}}
		route := &kmsg.ApiVersionsRequest{Version: 5, ClientSoftwareName: software, ClientSoftwareVersion: "1",
			ClusterID: new(c.nodes[0].State().Cluster().ID.String()), NodeID: 1 + lent}
		conn.ask(t, c.fetchOf(16, lent, 0)) // may get a reminder
		return fmt.Sprint(fetched(conn.ask(t, c.fetchOf(16, lent, 0))).ErrorCode,
			conn.ask(t, ends).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode,
			conn.ask(t, list).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode,
			dial(t, c.nodes[0]).ask(t, route).(*kmsg.ApiVersionsResponse).ErrorCode)
	}
	unknown := kerr.UnknownLeaderEpoch.Code
	served, refused := "0 0 0 0", fmt.Sprint(unknown, unknown, unknown, kerr.RebootstrapRequired.Code)
	c.want("before the detour", answers(franz, 1), refused)
	c.silence()
	c.want("franz-go", answers(franz, 1), served)
	c.want("another epoch and broker", answers(franz, 2), refused)
	c.want("Java", answers(java, 1), refused)
	c.want("a connection without a name", answers("", 1), fmt.Sprint(0, 0, 0, kerr.RebootstrapRequired.Code))
	c.setDown("n2", false)
	c.observe(0)
	c.observe(5 * time.Minute)
	c.want("after the node's return", answers(franz, 1), served)
	c.observe(2 * time.Minute)
	c.want("much later", answers(franz, 1), refused)
}

func TestDetour_RemindsAConsumerOfTheTrueEpoch(t *testing.T) {
	c := newDetourCluster(t)
	c.silence()
	conn, lent := c.connect(franz), c.fetchOf(16, 1, 0)
	lent.MaxWaitMillis = int32(2 * hangTimeout.Milliseconds())
	reminder := kerr.FetchSessionTopicIDError.Code
	for i, want := range []int16{reminder, 0, reminder, 0} {
		if resp := conn.ask(t, lent).(*kmsg.FetchResponse); resp.ErrorCode != want || (want == 0) != (len(resp.Topics) == 1) {
			t.Errorf("fetch %d got %+v, want the code %d", i, resp, want)
		}
	}
	c.want("with the true epoch", c.fetch(conn), "")
}

// A range moves while a producer still has its lent epoch, so the true hint is not new to it.
func TestDetour_OutbidsALentEpoch(t *testing.T) {
	for software, second := range map[string]string{franz: "+1", java: "+0"} {
		c := newDetourCluster(t)
		c.silence()
		c.grant(c.ranges[0], "n3", true)
		conn := c.connect(software)
		sequence := func(n int32) string { return c.produce(conn, 12, &batch.Producer{ID: writer, Sequence: n}) }
		c.want("the first batch", sequence(0), notLeader+" to 3+0 3@n3")
		c.want("the one behind it", sequence(1), notLeader+" to 3+0 3@n3")
		c.want("the first one again", sequence(0), notLeader+" to 3"+second+" 3@n3")
	}
}

// librdkafka keeps a stand-in until it asks for metadata, which it may not do for minutes.
func TestDetour_AReferralCorrectsTheStandIn(t *testing.T) {
	c := newDetourCluster(t)
	c.produce(dial(t, c.nodes[0]), 9, nil)
	c.silence()
	c.setDown("n2", false)
	c.observe(0)
	for software, want := range map[string]string{rdkafka: "to 1+0 1@n1 2@n2", java: ""} {
		req := c.fetchOf(16, 0, 0)
		req.Rack = "rack-n2"
		resp := c.connect(software).ask(t, req)
		if c.want(software, c.fetchAnswer(resp), want); fetched(resp).PreferredReadReplica != 2 {
			t.Errorf("%s got %+v, want a referral to n2", software, fetched(resp))
		}
	}
}

func TestDetour_StallsTheConnectionToTheStandIn(t *testing.T) {
	c := newDetourCluster(t)
	conn, neighbour := c.connect(rdkafka), c.connect(rdkafka)
	c.silence()
	began := time.Now()
	c.want("the step", c.produce(conn, 10, nil), standsIn)
	if c.connect(rdkafka); time.Since(began) < time.Second {
		t.Errorf("a new connection was answered %s after the step, want a second or more", time.Since(began))
	}
	c.want("a later step", c.produce(neighbour, 10, nil), standsIn)
	server := c.nodes[0].server
	server.mu.Lock()
	defer server.mu.Unlock()
	for open := range server.conns {
		if left := open.detour.Stalled(); left > 0 {
			t.Errorf("the later step has stalled the host for another %s", left)
		}
	}
}

func TestDetour_BeginsWhenTheWorkHasMoved(t *testing.T) {
	c := newDetourCluster(t)
	conn := c.connect(rdkafka)
	check := func(when string, after time.Duration, want string) {
		t.Helper()
		c.observe(after)
		c.want(when, c.fetch(conn), want)
	}
	c.setDown("n2", true)
	check("at the verdict", 0, "")
	check("while nothing moves", time.Minute, "")
	c.moveSlots("n1")
	check("before the lease has moved", 0, "")
	check("a second later", time.Second, "")
	check("once the lease seems to stay", time.Second, standsIn)
	check("the follow-up", time.Second, notLeader)
	check("in the same detour", time.Second, "")

	c.setDown("n2", false)
	check("after the return", time.Second, "")
	c.silence()
	c.want("in the next silence", c.fetch(conn), standsIn)
}

// The Raft leader's verdict may come first.
func TestDetour_BeginsIfTheWorkMovesBeforeTheVerdict(t *testing.T) {
	c := newDetourCluster(t)
	conn := c.connect(franz)
	c.moveSlots("n1")
	c.grant(c.ranges[2], "n3", true)
	c.observe(time.Second)
	c.want("without a verdict", c.fetch(conn), "")
	c.setDown("n2", true)
	c.observe(0)
	c.want("with it", c.produce(conn, 12, &batch.Producer{ID: writer}), moves)
}

func TestDetour_NoneForANodeWithoutWork(t *testing.T) {
	c := newDetourCluster(t)
	c.moveSlots("n1")
	c.observe(time.Second)
	c.observe(time.Second)
	c.setDown("n3", true)
	if moved := append(c.observe(0), c.observe(time.Minute)...); len(moved) > 0 {
		t.Errorf("a detour has begun for %v", moved)
	}
}

func TestDetour_Ends(t *testing.T) {
	for name, end := range map[string]func(*detourCluster){
		"the node returns, which the watch has not seen yet": func(c *detourCluster) { c.setDown("n2", false) },
		"five minutes pass": func(c *detourCluster) { c.observe(5 * time.Minute) },
	} {
		c := newDetourCluster(t)
		conn := c.connect(franz)
		c.silence()
		end(c)
		c.want(name, c.fetch(conn), "")
	}
}

func TestDetour_LeadsAroundTwoNodes(t *testing.T) {
	c := newDetourCluster(t)
	conn := c.connect(rdkafka)
	c.silence()
	c.want("the first silence", c.fetch(conn), standsIn)
	later := c.connect(rdkafka)
	c.observe(time.Second)
	c.observe(time.Second)
	c.setDown("n3", true)
	c.grant(c.ranges[2], "n1", true)
	c.observe(0)
	c.want("the second one", c.fetch(conn), "to 1+0 2@n1 3@n1 1@n1")
	c.want("a connection from between them", c.fetch(later), "to 1+0 3@n1 1@n1")
}
