package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// tenRecords returns a cluster whose topic t was created again, and has ten records of epoch 3.
func tenRecords(t *testing.T) (*fakeCluster, *kadm.Client) {
	c := newFakeCluster(t, 1, nil)
	c.grant(c.topic("t", 1)[0], "n1", true)
	adm := kadm.NewClient(newClient(t, c.seeds()))
	mustSucceed(t, errOf(adm.DeleteTopic(testContext(t), "t")))
	c.topic("t", 1)
	c.fill(t, "t", 0, 10, 10)
	return c, adm
}

func wantSevenToNine(t *testing.T, cl *kgo.Client) {
	t.Helper()
	fetches := cl.PollFetches(testContext(t))
	var got []int64
	fetches.EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	if fetches.Err() != nil || !slices.Equal(got, []int64{7, 8, 9}) {
		t.Errorf("read the offsets %v, %v; want 7 to 9", got, fetches.Err())
	}
}

func TestForeignEpoch_GroupContinuesAtItsOffset(t *testing.T) {
	for epoch, returned := range map[int32]int32{0: -1, 1: -1, 3: 3, 4: -1, 57: -1} {
		t.Run(fmt.Sprint(epoch), func(t *testing.T) {
			c, adm := tenRecords(t)
			copied := kadm.Offsets{"t": {0: {Topic: "t", At: 7, LeaderEpoch: epoch}}}
			mustSucceed(t, adm.CommitAllOffsets(testContext(t), "g", copied))
			if got, err := adm.FetchOffsets(testContext(t), "g"); err != nil || got["t"][0].LeaderEpoch != returned {
				t.Fatalf("OffsetFetch returned %+v, %v; want the epoch %d", got, err, returned)
			}
			wantSevenToNine(t, newClient(t, c.seeds(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t")))
		})
	}
}

func TestForeignEpoch_ClientWithItsOwnOffsetContinues(t *testing.T) {
	c, _ := tenRecords(t)
	wantSevenToNine(t, newClient(t, c.seeds(), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		"t": {0: kgo.NewOffset().At(7).WithEpoch(57)}})))
}

// Kafka's answers make clients reset their position, so a leader that may have been replaced must not give them.
func TestForeignEpoch_OnlyAConfirmedLeaderDeniesIt(t *testing.T) {
	c, _ := tenRecords(t)
	conn := dial(t, c.nodes[0])
	for name, tc := range map[string]struct {
		unconfirmed error
		current     int32
		end, fetch  *kerr.Error
	}{
		"confirmed":                       {nil, 3, nil, kerr.OffsetOutOfRange},
		"the client names no leader":      {nil, -1, nil, kerr.OffsetOutOfRange},
		"not confirmed":                   {vtop.ErrNotLeader, 3, kerr.UnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
		"the client knows a newer leader": {nil, 4, kerr.UnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
	} {
		c.set(func(c *fakeCluster) { c.unconfirmed = tc.unconfirmed })
		end := conn.ask(t, &kmsg.OffsetForLeaderEpochRequest{Version: 4, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
				{CurrentLeaderEpoch: tc.current, LeaderEpoch: 4}}}},
		}).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
		if wantCode(t, name, end.ErrorCode, tc.end); end.LeaderEpoch != -1 || end.EndOffset != -1 {
			t.Errorf("%s: got %+v, want no epoch and no offset", name, end)
		}
		req := fetchRequest(12, "t", 0, 7)
		req.Topics[0].Partitions[0].CurrentLeaderEpoch, req.Topics[0].Partitions[0].LastFetchedEpoch = tc.current, 4
		wantCode(t, name+", fetch", fetched(conn.ask(t, req)).ErrorCode, tc.fetch)
	}
}

func TestForeignEpoch_EpochThatShowsATruncationIsKept(t *testing.T) {
	c, _ := tenRecords(t)
	topic, _ := c.nodes[0].State().TopicByName("t")
	r := vtop.Range{Topic: topic.ID}
	c.grant(r, "n1", true)
	for name, tc := range map[string]struct {
		member string
		epoch  vtop.Epoch
	}{"a member has read the deleted topic": {"m", 2}, "the epoch has ended below the offset": {"", 3}} {
		commit := group.Commit{Claim: group.Claim{MemberID: tc.member},
			Offsets: []fsm.GroupOffset{{Range: r, Offset: 12, LeaderEpoch: tc.epoch}}}
		if dropForeignEpochs(c.nodes[0].State(), commit); commit.Offsets[0].LeaderEpoch != tc.epoch {
			t.Errorf("%s: the epoch was dropped", name)
		}
	}
}
