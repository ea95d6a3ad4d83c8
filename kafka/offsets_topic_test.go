package kafka

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// topicsByName lets a client send a commitRequest, which has no topic id.
var topicsByName = kgo.MaxVersions(kversion.V4_1_0())

func TestOffsetsTopic_AReaderFollowsTheCoordinator(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	c.topic("t", 1)
	ctx, slot := testContext(t), fsm.GroupSlot("g")
	cl := newClient(t, c.seeds(), kgo.RetryBackoffFn(shortBackoff), kgo.MetadataMinAge(20*time.Millisecond),
		topicsByName, kgo.FetchMaxPartitionBytes(1), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
			fsm.OffsetsTopic.Name: {int32(slot): kgo.NewOffset().AtStart()}}))
	for n := int64(1); n <= 5; n++ {
		mustSucceed(t, errOf(commitRequest("g", "", -1, "t", 100*n).RequestWith(ctx, cl)))
		if n == 1 {
			cl.PollRecords(ctx, 1) // the record of the new group
		}
		var v kmsg.OffsetCommitValue
		recs := cl.PollFetches(ctx).Records()
		if len(recs) != 1 || v.ReadFrom(recs[0].Value) != nil || v.Offset != 100*n || recs[0].Offset != n {
			t.Fatalf("commit %d: got %d records, value %+v", n, len(recs), v)
		}
		c.moveSlot(slot, c.other(c.coordinator("g")).name)
	}
}

func TestOffsetsTopic_ReadsAreCheckedLikeOthers(t *testing.T) {
	c := newFakeCluster(t, 2, nil)
	c.topic("t", 1)
	leader, other := c.coordinator("g").server.node, c.other(c.coordinator("g")).server.node
	r := vtop.Range{Topic: fsm.OffsetsTopic.ID, Index: int32(fsm.GroupSlot("g"))}
	wake := make(chan struct{}, 1)
	defer leader.Watch([]vtop.Range{r}, wake)()
	cl := newClient(t, c.seeds(), topicsByName)
	mustSucceed(t, errOf(commitRequest("g", "", -1, "t", 7).RequestWith(testContext(t), cl)))
	if len(wake) == 0 {
		t.Error("the commit did not wake the watch")
	}
	for want, row := range map[error]struct {
		node Node
		spec vtop.FetchSpec
	}{
		nil:                      {leader, vtop.FetchSpec{ClientEpoch: 1, Offset: 2}},
		vtop.ErrOffsetOutOfRange: {leader, vtop.FetchSpec{ClientEpoch: 1, Offset: 3}},
		vtop.ErrEpochFenced:      {leader, vtop.FetchSpec{ClientEpoch: 0}},
		vtop.ErrEpochUnknown:     {leader, vtop.FetchSpec{ClientEpoch: 2}},
		vtop.ErrNotLeader:        {other, vtop.FetchSpec{ClientEpoch: 1}},
	} {
		if _, err := row.node.Fetch(r, row.spec, nil); !errors.Is(err, want) {
			t.Errorf("%+v: got %v, want %v", row.spec, err, want)
		}
	}
	newest, found, _ := leader.OffsetForTime(r, 1, vtop.MaxTimestamp)
	if _, later, _ := leader.OffsetForTime(r, 1, newest.Timestamp+1); !found || later {
		t.Errorf("newest record %+v: found %t, found a later one %t", newest, found, later)
	}
}

func TestOffsetsTopic_ClientsCannotChangeIt(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	ctx, name := testContext(t), fsm.OffsetsTopic.Name
	cl := newClient(t, c.seeds(), kgo.AllowAutoTopicCreation())
	adm := kadm.NewClient(cl)
	_, deleted := adm.DeleteTopic(ctx, name)
	grown, _ := adm.CreatePartitions(ctx, 1, name)
	cut, _ := adm.DeleteRecords(ctx, kadm.Offsets{name: {0: {Topic: name}}})
	altered, _ := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("1")}}, name)
	for what, err := range map[string]error{
		"produce": cl.ProduceSync(ctx, &kgo.Record{Topic: name}).FirstErr(), "delete": deleted,
		"add partitions": grown.Error(), "delete records": cut.Error(), "alter": altered[0].Err,
	} {
		if !errors.Is(err, kerr.InvalidTopicException) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := c.nodes[0].CreateTopic(ctx, name, 1, 1, nil); err == nil {
		t.Error("the state machine created a topic with this name")
	}
}

// Kafka creates the topic at the first FindCoordinator, and franz-go's TestConsumeRegex relies on that.
func TestOffsetsTopic_IsListedByEveryNodeAfterTheFirstFindCoordinator(t *testing.T) {
	c := newFakeCluster(t, 2, nil)
	c.mustApply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	listed := func() int {
		return len(dial(t, c.nodes[1]).ask(t, &kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse).Topics)
	}
	before := listed()
	dial(t, c.nodes[0]).ask(t, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
	if after := listed(); before != 0 || after != 1 {
		t.Errorf("%d topics before and %d after, want 0 and 1", before, after)
	}
}
