package kafka

import (
	"bytes"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// latin1 is "café" in Latin-1, and shown is what Java's decoder, and so Kafka, makes of it.
const latin1, shown = "caf\xe9", "caf\uFFFD"

// wantShown fails unless the response to req has the valid form of the name, and not the invalid one.
func wantShown(t *testing.T, conn *rawConn, req kmsg.Request, times int) {
	t.Helper()
	body := conn.ask(t, req).AppendTo(nil)
	if bytes.Contains(body, []byte(latin1)) || bytes.Count(body, []byte(shown)) < times {
		t.Errorf("%T: want %q %d times and never %q in %q", req, shown, times, latin1, body)
	}
}

func TestText_OneClientInLatin1DoesNotBreakTheResponsesOfOthers(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	produceNumbered(t, c.seeds(), "t", 0, 3)
	member := newClient(t, c.seeds(), kgo.ConsumerGroup(latin1), kgo.ClientID(latin1), kgo.InstanceID(latin1),
		kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	if fetches := member.PollFetches(testContext(t)); fetches.NumRecords() == 0 {
		t.Fatalf("the group reads nothing: %v", fetches.Err())
	}
	commit := commitRequest("other", "", -1, "t", 1)
	commit.Topics[0].Partitions[0].Metadata = new(latin1)
	conn := dial(t, c.nodes[0])
	wantCode(t, "commit", conn.commit(t, commit), nil)
	c.mustApply(&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{{Entity: ofClient(latin1), SetFetch: true, Fetch: 1e9}}})

	wantShown(t, conn, &kmsg.ListGroupsRequest{}, 1)
	// The group id, and the member's id, instance id and client id.
	wantShown(t, conn, &kmsg.DescribeGroupsRequest{Version: 4, Groups: []string{shown}}, 4)
	wantShown(t, conn, &kmsg.DescribeGroupsRequest{Version: 4, Groups: []string{latin1}}, 4)
	wantShown(t, conn, &kmsg.OffsetFetchRequest{Version: 2, Group: "other"}, 1)
	wantShown(t, conn, &kmsg.DescribeClientQuotasRequest{}, 1)
	wantShown(t, conn, &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{{Topic: new(latin1)}}}, 1)
	wantShown(t, conn, produceRequest(7, 1, latin1, 0, oneBatch("v", nil)), 1)
	wantShown(t, conn, fetchRequest(11, latin1, 0, 0), 1)
	if _, stored := c.nodes[0].State().Group(latin1); !stored {
		t.Error("the group is not stored under the bytes that its client sent")
	}
}

// A member id starts with a part of the client id, and the member must get back the id that the group knows.
func TestText_AMemberIDIsNotCutWithinACharacter(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	conn := dial(t, c.nodes[0])
	for _, id := range []string{strings.Repeat("é", 500), "a" + strings.Repeat("é", 500)} {
		joined := conn.join(t, joinRequest(5, id, "", func(r *kmsg.JoinGroupRequest) { r.InstanceID = &id }))
		wantCode(t, "heartbeat", conn.beat(t, id, joined.MemberID, joined.Generation), nil)
	}
}

func TestText_AToolDeletesWhatItWasShown(t *testing.T) {
	c, conn := dialTopic(t, 1, "t", 1)
	wantCode(t, "commit", conn.commit(t, commitRequest(latin1, "", -1, "t", 1)), nil)
	c.mustApply(&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{{Entity: ofClient(latin1), SetFetch: true, Fetch: 1}}})

	wantShown(t, conn, &kmsg.DeleteGroupsRequest{Groups: []string{shown}}, 1)
	wantShown(t, conn, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entityClient, Name: new(shown)}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: quotaConsumer, Remove: true}}}}}, 1)
	state := c.nodes[0].State()
	if state.GroupCount() != 0 {
		t.Error("the group still exists")
	}
	for q := range state.ClientQuotas() {
		t.Errorf("the quota %+v still exists", q)
	}
}

func TestText_AQuotaForTheShownNameApplies(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.mustApply(&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{{Entity: ofClient(shown), SetFetch: true, Fetch: 7}}})
	s := c.nodes[0].server
	f := &frame{}
	s.firstPortConn(nullConn{}, "192.0.2.1").throttle.identifyClient(f, acl.Anonymous, []byte(latin1))
	if rate, _ := s.quotaOf(f.quota, quotaFetch); rate != 7 {
		t.Errorf("the rate is %d, want 7", rate)
	}
}

func TestText_CleaningLeavesSharedMemoryAlone(t *testing.T) {
	name, names := latin1, []string{latin1}
	resp := &kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{{
		Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{{RackID: &name, SubscribedTopics: names}}}}}
	cleanResponse(resp, nil)
	m := resp.Groups[0].Members[0]
	if *m.RackID != shown || m.SubscribedTopics[0] != shown || name != latin1 || names[0] != latin1 {
		t.Errorf("the response has %q and %q; the originals are %q and %q", *m.RackID, m.SubscribedTopics, name, names)
	}
}

func FuzzValidText(f *testing.F) {
	f.Add(latin1)
	f.Add("a" + strings.Repeat("\xff", math.MaxInt16-1))
	f.Fuzz(func(t *testing.T, s string) {
		got := validText(s)
		if !utf8.ValidString(got) || utf8.ValidString(s) && got != s || len(got) > max(len(s), math.MaxInt16) {
			t.Errorf("%.40q of %d bytes became %.40q of %d", s, len(s), got, len(got))
		}
	})
}
