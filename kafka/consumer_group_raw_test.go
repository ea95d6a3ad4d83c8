package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// shortBackoff keeps the tests short.
func shortBackoff(int) time.Duration { return 20 * time.Millisecond }

// beat builds a heartbeat that joins group g.
func beat(member string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, "g", member, 60_000
	req.SubscribedTopicNames, req.Topics = append([]string{}, topics...), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// keepAlive builds a heartbeat that changes nothing.
func keepAlive(member string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch = 1, "g", member, epoch
	return req
}

func assigned(resp *kmsg.ConsumerGroupHeartbeatResponse) (n int) {
	if resp.Assignment == nil {
		return -1
	}
	for _, t := range resp.Assignment.Topics {
		n += len(t.Partitions)
	}
	return n
}

// consumerScenarios also run against kfake. Epochs after the first are not compared, because Kafka does not specify
// by how much they increase.
var consumerScenarios = []scenario{
	{"one member with raw requests", func(s *side) {
		cl := s.client()
		mustSucceed(s.t, errOf(kadm.NewClient(cl).CreateTopic(s.ctx, 3, 1, nil, "t")))
		ask := func(what string, req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
			resp, err := req.RequestWith(s.ctx, cl)
			mustSucceed(s.t, err)
			s.record("%s: %s, %d assigned, joined %v", what, errorName(kerr.ErrorForCode(resp.ErrorCode)), assigned(resp),
				resp.MemberEpoch > 0)
			return resp
		}
		bad := beat("a", "t")
		bad.Topics = nil
		ask("joining without its ranges", bad)
		bad = beat("a", "t")
		bad.ServerAssignor = kmsg.StringPtr("fair")
		ask("joining with an unknown assignor", bad)
		first := ask("joining", beat("a", "t"))
		ask("living", keepAlive("a", first.MemberEpoch))
		ask("with a future epoch", keepAlive("a", first.MemberEpoch+7))
		ask("an unknown member", keepAlive("x", 1))
		ask("a second member", beat("b", "t"))
		revoking := ask("asked to revoke", keepAlive("a", first.MemberEpoch))
		still := keepAlive("a", revoking.MemberEpoch)
		still.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: s.id("t"), Partitions: []int32{0, 1, 2}}}
		ask("still has them", still)
		done := keepAlive("a", revoking.MemberEpoch)
		for _, t := range revoking.Assignment.Topics {
			done.Topics = append(done.Topics,
				kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
		after := ask("has revoked", done)
		ask("the second leaves", keepAlive("b", -1))
		ask("the second leaves again", keepAlive("b", -1))
		ask("it has all", keepAlive("a", after.MemberEpoch))
		join := kmsg.NewPtrJoinGroupRequest()
		join.Group, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis, join.ProtocolType = "g", 6000, 6000, "consumer"
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0}}}
		joined, err := join.RequestWith(s.ctx, cl)
		mustSucceed(s.t, err)
		s.record("a classic member: %v", joined.ErrorCode != 0)
		ask("leaves", keepAlive("a", -1))
	}},
	{"commits by epoch", func(s *side) {
		cl := s.client()
		mustSucceed(s.t, errOf(kadm.NewClient(cl).CreateTopic(s.ctx, 1, 1, nil, "t")))
		joined, err := beat("a", "t").RequestWith(s.ctx, cl)
		mustSucceed(s.t, err)
		commit := func(what, member string, epoch int32) {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.MemberID, req.Generation = "g", member, epoch
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: s.id("t"),
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0, Offset: 0, LeaderEpoch: -1}}}}
			resp, err := req.RequestWith(s.ctx, cl)
			mustSucceed(s.t, err)
			s.record("commit %s: %s", what, errorName(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)))
		}
		commit("in its epoch", "a", joined.MemberEpoch)
		commit("with a future epoch", "a", joined.MemberEpoch+1)
		commit("by an unknown member", "x", 1)
		commit("without a member id", "", -1)
		mustSucceed(s.t, errOf(keepAlive("a", -1).RequestWith(s.ctx, cl)))
		commit("without a member id to an empty group", "", -1)
		fetched, err := kadm.NewClient(cl).FetchOffsets(s.ctx, "g")
		o, _ := fetched.Lookup("t", 0)
		s.record("fetched %d %s", o.At, errorName(err))
	}},
}

func TestOracle_ConsumerGroups(t *testing.T) { runScenarios(t, newestOnly(consumerScenarios)) }

// newestOnly skips the scenarios for clients older than Kafka 3.7, which lack this protocol.
func newestOnly(list []scenario) (out []scenario) {
	for _, sc := range list {
		out = append(out, scenario{sc.name, func(s *side) {
			if !s.newest.HasKey(kmsg.ConsumerGroupHeartbeat.Int16()) {
				s.t.Skip("this client does not know the protocol")
			}
			sc.run(s)
		}})
	}
	return out
}

// An empty group can switch protocols. It keeps its offsets, and its epoch keeps increasing.
func TestConsumerGroup_Converts(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 2)
	producer := newClient(t, c.seeds(), kgo.DefaultProduceTopic("t"))
	put(t, producer, 0, 10)
	ctx := testContext(t)
	classic := func() *kgo.Client {
		cl := newClient(t, c.seeds(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100*time.Millisecond))
		return cl
	}
	cl := classic()
	for n := 0; n < 10; {
		n += cl.PollFetches(ctx).NumRecords()
		if ctx.Err() != nil {
			t.Fatal("the classic member does not read")
		}
	}
	mustSucceed(t, cl.CommitUncommittedOffsets(ctx))
	raw := dial(t, c.nodes[0])
	_, generation := cl.GroupMetadata()
	cl.Close() // leaves
	resp := raw.ask(t, beat("a", "t")).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 || resp.MemberEpoch <= generation || assigned(resp) != 2 {
		t.Fatalf("a heartbeat to an empty classic group of generation %d: %+v", generation, resp)
	}
	describe := kmsg.NewPtrConsumerGroupDescribeRequest()
	describe.Version = 1
	describe.Groups = []string{"g", "none", ""}
	described := raw.ask(t, describe).(*kmsg.ConsumerGroupDescribeResponse)
	g := described.Groups[0]
	if g.ErrorCode != 0 || g.State != "Stable" || g.Epoch != resp.MemberEpoch || len(g.Members) != 1 ||
		g.Members[0].MemberType != 1 ||
		len(g.Members[0].Assignment.TopicPartitions) != 1 || g.Members[0].Assignment.TopicPartitions[0].Topic != "t" {
		t.Errorf("described as %+v", g)
	}
	for i, want := range []*kerr.Error{kerr.GroupIDNotFound, kerr.InvalidGroupID} {
		if got := described.Groups[i+1].ErrorCode; got != want.Code {
			t.Errorf("group %q is described with %v, want %v", described.Groups[i+1].Group, kerr.ErrorForCode(got), want)
		}
	}
	// Case: the group switches back and still has its committed offsets.
	if resp := raw.ask(t, keepAlive("a", -1)).(*kmsg.ConsumerGroupHeartbeatResponse); resp.ErrorCode != 0 {
		t.Fatalf("leaving: %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	cl = classic()
	put(t, producer, 10, 1)
	fetches := cl.PollFetches(ctx)
	for fetches.NumRecords() == 0 && ctx.Err() == nil {
		fetches = cl.PollFetches(ctx)
	}
	if recs := fetches.Records(); len(recs) == 0 || string(recs[0].Value) != "10" {
		t.Errorf("after two conversions the group reads %v, want only what is new", recs)
	}
	if _, now := cl.GroupMetadata(); now <= resp.MemberEpoch {
		t.Errorf("generation %d after epoch %d", now, resp.MemberEpoch)
	}
}

// In version 0 the coordinator generates a missing member id. From version 1 the client must send one.
func TestConsumerGroup_Version0(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	raw := dial(t, c.nodes[0])
	if resp := raw.ask(t,
		beat("", "t")).(*kmsg.ConsumerGroupHeartbeatResponse); resp.ErrorCode != kerr.InvalidRequest.Code {
		t.Fatalf("version 1 without a member id: %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	req := beat("", "t")
	req.Version = 0
	resp := raw.ask(t, req).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 || resp.MemberID == nil || *resp.MemberID == "" || assigned(resp) != 1 {
		t.Fatalf("version 0: %+v", resp)
	}
	req = keepAlive(*resp.MemberID, resp.MemberEpoch)
	req.Version = 0
	if resp := raw.ask(t, req).(*kmsg.ConsumerGroupHeartbeatResponse); resp.ErrorCode != 0 {
		t.Fatalf("second heartbeat in version 0: %v", kerr.ErrorForCode(resp.ErrorCode))
	}
}

func TestConsumerGroup_RegexMatchesOnlyWhatThePrincipalMayDescribe(t *testing.T) {
	for want, superUsers := range map[int][]string{1: nil, 3 + fsm.GroupSlots: {acl.Anonymous}} { // with OffsetsTopic
		c := newFakeCluster(t, 1, func(cfg *Config) { cfg.SuperUsers = superUsers })
		c.topic("public", 1)
		c.topic("secret", 2)
		public := allow(t, "Describe", "Topic", "public")
		public.Host = "127.0.0.1"
		c.enforce(allow(t, "Read", "Group", "g"), public)
		req := beat("a")
		req.SubscribedTopicRegex = new(".*")
		if resp := dial(t, c.nodes[0]).ask(t, req).(*kmsg.ConsumerGroupHeartbeatResponse); assigned(resp) != want {
			t.Errorf("super users %v: got %+v, want %d ranges", superUsers, resp, want)
		}
	}
}

// The coordinator looks up the topics that a classic member names, once the group uses the consumer protocol. That must
// not reveal a hidden topic, whether the member joins before or after the conversion.
func TestConsumerGroup_ClassicMemberGetsOnlyWhatItMayDescribe(t *testing.T) {
	for _, classicFirst := range []bool{false, true} {
		c := newFakeCluster(t, 1, nil)
		c.topic("public", 1)
		c.topic("secret", 2)
		public := allow(t, "Describe", "Topic", "public")
		public.Host = "127.0.0.1"
		c.enforce(allow(t, "Read", "Group", "g"), allow(t, "Describe", "Topic", "other"), public)
		conn := dial(t, c.nodes[0])
		join := func(member string) *kmsg.JoinGroupResponse {
			return conn.join(t, joinRequest(2, "g", member, func(req *kmsg.JoinGroupRequest) {
				req.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: []string{"public", "secret"}}).AppendTo(nil)
			}))
		}
		var joined *kmsg.JoinGroupResponse
		if classicFirst {
			joined = join("")
			guess := kmsg.ConsumerMemberAssignment{
				Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "secret", Partitions: []int32{0}}}}
			conn.ask(t, syncRequest("g", joined.MemberID, joined.Generation,
				map[string]string{joined.MemberID: string(guess.AppendTo(nil))}))
		}
		wantCode(t, "heartbeat", conn.ask(t, beat("a", "other")).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, nil)
		described := conn.ask(t, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}})
		wantCode(t, "describe", described.(*kmsg.ConsumerGroupDescribeResponse).Groups[0].ErrorCode, nil)
		if classicFirst {
			joined = join(joined.MemberID)
		} else {
			joined = join("")
		}
		synced := conn.ask(t, syncRequest("g", joined.MemberID, joined.Generation, nil)).(*kmsg.SyncGroupResponse)
		var got kmsg.ConsumerMemberAssignment
		if err := got.ReadFrom(synced.MemberAssignment); err != nil || len(got.Topics) != 1 ||
			got.Topics[0].Topic != "public" {
			t.Errorf("classic member first: %t: got %+v, %v; want only the topic public", classicFirst, got.Topics, err)
		}
		c.enforce(allow(t, "Read", "Group", "g")) // no heartbeat follows, so the join must notice the revocation
		joined = join(joined.MemberID)
		synced = conn.ask(t, syncRequest("g", joined.MemberID, joined.Generation, nil)).(*kmsg.SyncGroupResponse)
		if err := got.ReadFrom(synced.MemberAssignment); err != nil || len(got.Topics) != 0 {
			t.Errorf("after the revocation: got %+v, %v; want no topic", got.Topics, err)
		}
	}
}
