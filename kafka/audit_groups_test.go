package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// unaudited has the requests that make no administrative change, by the reason.
var unaudited = map[string][]kmsg.Key{
	"writes records": {kmsg.Produce, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn},
	"reads records":  {kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.ShareFetch},
	"is part of a consumer's life in its group": {kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat,
		kmsg.ConsumerGroupHeartbeat, kmsg.OffsetFetch, kmsg.ShareGroupHeartbeat, kmsg.ShareAcknowledge},
	"sets up a connection; a failed login is a refusal": {kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate},
	"changes nothing in vtop":                           {kmsg.AlterReplicaLogDirs},
}

// makesNoChange is also true for the requests whose name says that they only read.
func makesNoChange(a api) bool {
	for _, keys := range unaudited {
		if slices.Contains(keys, a.key) {
			return true
		}
	}
	return strings.Contains(a.name, "Describe") || strings.HasPrefix(a.name, "List")
}

// Every served request must leave an event, unless it is listed above. So a new request fails until it is decided.
func TestAudit_EveryChangeIsReported(t *testing.T) {
	c, lines := newAuditedCluster(t)
	c.enforce(allExcept(t)...)
	c.spreadSlots()
	for _, a := range apiTable {
		if makesNoChange(a) {
			needs := []acl.Operation{a.needs.topic, a.needs.group, a.needs.cluster}
			if slices.ContainsFunc(needs, acl.Operation.Administers) && a.key != kmsg.AlterReplicaLogDirs {
				t.Errorf("%s needs an administrator's permission, but is not audited", a.name)
			}
			continue
		}
		req := sampleRequest(c, a.key, a.max, "")
		makeValid(c, req)
		resp := dial(t, c.nodes[0]).ask(t, req)
		if !lines.has("change:", `request="`+a.name+`"`, acl.Anonymous, "127.0.0.1") {
			t.Errorf("%s is not in the audit trail; its response is %+v", a.name, resp)
		}
	}
}

func (a *auditText) count(part string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Count(a.text.String(), part)
}

func TestAudit_CreateTopicsHasTheSettings(t *testing.T) {
	c, lines := newAuditedCluster(t)
	for name, setting := range map[string]string{"kept": "retention.ms", "refused": "sasl.jaas.config"} {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.Topics = 7, []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 4, ReplicationFactor: -1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: setting, Value: new(fmt.Sprint(len(name), "000123"))}}}}
		dial(t, c.nodes[0]).ask(t, req)
	}
	if !lines.has("result=ok", "Topic:kept", `detail="4 ranges, 1 replicas, set retention.ms=4000123"`) ||
		!lines.has("result=failed", "Topic:refused", "set sasl.jaas.config") || lines.has("7000123") {
		t.Errorf("the audit trail has:\n%s", &lines.text)
	}
}

// commitWithoutMember is what kafka-consumer-groups --reset-offsets sends, and a consumer with assign().
func commitWithoutMember(offset int64) kmsg.Request {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 8, "g", -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	return req
}

func TestAudit_ResetsAreReportedAndCommitsAreNot(t *testing.T) {
	c, lines := newAuditedCluster(t)
	c.topic("t", 1)
	c.spreadSlots()
	consumer := dial(t, c.nodes[0])
	for offset := range int64(200) {
		consumer.ask(t, commitWithoutMember(offset))
	}
	if n := lines.count("OffsetCommit"); n != resetsInARow {
		t.Fatalf("200 commits of a consumer left %d events:\n%s", n, &lines.text)
	}
	consumer.ask(t, commitWithoutMember(7))
	dial(t, c.nodes[0]).ask(t, commitWithoutMember(900))
	for _, detail := range []string{"t/0 to 0", "t/0 from 199 to 7", "t/0 from 7 to 900"} {
		if !lines.has("change:", "result=ok", `resource="Group:g"`, `detail="set offsets: `+detail+`"`) {
			t.Errorf("the audit trail lacks %q:\n%s", detail, &lines.text)
		}
	}

	for offset := range int64(100) { // every one is a reset
		consumer.ask(t, commitWithoutMember(899-offset))
	}
	c.nodes[0].server.audit.Flush()
	if n := lines.count("OffsetCommit"); n > 25 || !lines.has("from 801 to 800") {
		t.Errorf("a flood of resets left %d events, or the last one is missing:\n%s", n, &lines.text)
	}
}

func TestGroupUse_CountsAgainAfterAPause(t *testing.T) {
	var u groupUse
	now := time.Now()
	got := []int{u.countCommit("g", now), u.countCommit("g", now.Add(consumerPause)), u.countCommit("h", now),
		u.countCommit("g", now.Add(3*consumerPause))}
	for i := range 10 * maxStreaks {
		u.countCommit(fmt.Sprint(i), now)
	}
	if !slices.Equal(got, []int{1, 2, 1, 1}) || len(u.streaks) > maxStreaks {
		t.Errorf("counts %v, %d groups remembered", got, len(u.streaks))
	}
}

func TestAudit_RemovalsAreReportedAndLeavingIsNot(t *testing.T) {
	c, lines := newAuditedCluster(t)
	c.topic("t", 1)
	c.spreadSlots()
	consume := func(group string, options ...kgo.Opt) *kgo.Client {
		client := newClient(t, c.seeds(), append(options, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"))...)
		mustSucceed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		mustSucceed(t, cmp.Or(client.PollFetches(t.Context()).Err(), client.CommitUncommittedOffsets(t.Context())))
		return client
	}
	consume("leaves").Close()
	if lines.has("Group:") {
		t.Fatalf("an ordinary consumer left events:\n%s", &lines.text)
	}
	dynamic, _ := consume("dynamic").GroupMetadata()
	consume("static", kgo.InstanceID("box-1"))
	for group, member := range map[string]kmsg.LeaveGroupRequestMember{
		"dynamic": {MemberID: dynamic}, "static": {InstanceID: new("box-1")},
	} {
		req := kmsg.NewPtrLeaveGroupRequest()
		req.Version, req.Group, req.Members = 4, group, []kmsg.LeaveGroupRequestMember{member, {MemberID: "nobody"}}
		if group == "dynamic" {
			req.Members = req.Members[:1]
		}
		dial(t, c.nodes[0]).ask(t, req)
	}
	if !lines.has("result=ok", "Group:dynamic", "remove members: "+dynamic) ||
		!lines.has("result=ok", "Group:static", "remove members: instance box-1, nobody (failed)") {
		t.Errorf("the audit trail has:\n%s", &lines.text)
	}
}

// The ids of these ranges would exceed the limit of an event's detail.
func TestAudit_NamesRangesBeforeItClips(t *testing.T) {
	c, lines := newAuditedCluster(t)
	c.spreadSlots()
	req := &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t"}}}
	for _, r := range c.topic("t", 256) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.OffsetDeleteRequestTopicPartition{Partition: r.Index})
	}
	if dial(t, c.nodes[0]).ask(t, req); !lines.has("delete the offsets of [t/0 ", " t/255]") {
		t.Errorf("the audit trail has:\n%s", &lines.text)
	}
}
