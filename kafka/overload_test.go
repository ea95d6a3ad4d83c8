package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
)

// While the Raft group stands, three large commits fill the gate. The fourth waits without holding the memory for
// requests, is refused, and is never stored.
func TestOverload_RefusedCommitChangesNothing(t *testing.T) {
	t.Parallel()
	const ranges = 100
	c := newFakeCluster(t, 1, nil)
	c.topic("t", ranges)
	c.set(func(c *fakeCluster) { c.proposals = func(fsm.Command) error { return vtop.ErrNotReady } })
	node := c.nodes[0]
	large := func(group string) *kmsg.OffsetCommitRequest {
		req := commitRequest(group, "", -1, "t", 0)
		req.Topics[0].Partitions = make([]kmsg.OffsetCommitRequestTopicPartition, ranges)
		for i := range int32(ranges) {
			req.Topics[0].Partitions[i] = kmsg.OffsetCommitRequestTopicPartition{Partition: i,
				Metadata: new(strings.Repeat("m", 1000))}
		}
		return req
	}
	// The proposer is busy with the first commit before the others are sent. Otherwise it could take them, too.
	for i := range 3 {
		dial(t, node).send(t, large(fmt.Sprint("admitted-", i)))
		eventually(t, "the commit to pass the gate", func() bool {
			stats := node.groups.Stats()
			return stats.Entries > 0 && stats.Waiting == i
		})
	}
	conn := dial(t, node)
	for _, p := range conn.ask(t, large("refused")).(*kmsg.OffsetCommitResponse).Topics[0].Partitions {
		wantCode(t, "the fourth commit", p.ErrorCode, kerr.CoordinatorLoadInProgress)
	}
	c.set(func(c *fakeCluster) { c.proposals = nil })
	wantCode(t, "a later commit", dial(t, node).commit(t, commitRequest("small", "", -1, "t", 1)), nil)
	if _, stored := node.State().Group("refused"); stored {
		t.Error("the refused commit was stored")
	}
}

func TestOverload_DelaysOnlyTheRetry(t *testing.T) {
	closed, cancel := context.WithCancel(t.Context())
	cancel() // so a request that has to wait fails
	c := &conn{ctx: closed, server: &Server{}, pacer: pacer{timer: time.NewTimer(time.Hour)}}
	await := func(f *frame) error { return c.pacer.awaitBackOff(closed, f, &c.queue) }
	request := func(key kmsg.Key) *frame { return &frame{conn: c, api: &api{key: key}, at: time.Now()} }
	pipelined := request(kmsg.OffsetCommit)
	pipelined.at = pipelined.at.Add(-time.Second)
	request(kmsg.OffsetCommit).noteOverload(fmt.Errorf("commit: %w", &admit.Refusal{Pause: time.Hour}))
	if err := errors.Join(await(pipelined), await(request(kmsg.Heartbeat))); err != nil {
		t.Errorf("an earlier commit or a heartbeat was delayed: %v", err)
	}
	if await(request(kmsg.OffsetCommit)) == nil {
		t.Error("the retry was not delayed")
	}
	var retries []int
	for _, key := range []kmsg.Key{kmsg.Heartbeat, kmsg.OffsetCommit, kmsg.OffsetCommit} {
		retries = append(retries, admit.ClientOf(c.newCall(request(key))).Refusals)
	}
	if !slices.Equal(retries, []int{0, 1, 0}) {
		t.Errorf("a heartbeat and two commits follow %v refusals, want one only for the first commit", retries)
	}
}

func TestOverload_AdminRequestsGetACodeThatClientsRetry(t *testing.T) {
	for _, row := range []struct {
		key     kmsg.Key
		version int16
		want    *kerr.Error
	}{
		{kmsg.CreateTopics, 6, kerr.ThrottlingQuotaExceeded}, {kmsg.CreateTopics, 5, kerr.RequestTimedOut},
		{kmsg.DeleteTopics, 5, kerr.ThrottlingQuotaExceeded}, {kmsg.IncrementalAlterConfigs, 1, kerr.RequestTimedOut},
	} {
		f := &frame{conn: &conn{}, api: &api{key: row.key}, version: row.version}
		wantCode(t, row.key.Name(), new(Server).code(classAdmin, f.asThrottled(&admit.Refusal{})), row.want)
	}
}

// The heartbeats of a client that commits without waiting for responses are behind all of its commits.
func TestOverload_PipelinedCommitsDoNotWaitThroughAPause(t *testing.T) {
	closed, cancel := context.WithCancel(t.Context())
	cancel() // so a request that has to wait fails
	c := &conn{ctx: closed, server: &Server{}, pacer: pacer{timer: time.NewTimer(time.Hour)}}
	await := func(f *frame) error { return c.pacer.awaitBackOff(closed, f, &c.queue) }
	commit := func() *frame { return &frame{conn: c, api: &api{key: kmsg.OffsetCommit}, at: time.Now()} }
	earlier := commit()
	earlier.at = earlier.at.Add(-time.Second)
	c.pacer.pause(kmsg.OffsetCommit, time.Hour)
	later, last := commit(), commit()
	c.queue.push(last)
	for _, f := range []*frame{earlier, later} {
		if err := await(f); err != nil {
			t.Fatalf("a commit with another one behind it was delayed: %v", err)
		}
		_, err := admit.New(admit.Config{}).Enter(c.newCall(f), admit.Request{Way: admit.Commits})
		if !f.noteOverload(err) {
			t.Fatalf("a commit during the pause got %v, want a refusal", err)
		}
	}
	if await(c.queue.pop()) == nil {
		t.Error("the last commit was not delayed")
	}
}

// A group stores one change of its members in each Raft round. While the Raft group stands, two groups get more joins
// than fit into the gate. They must not keep its places, and each group refuses further joins.
func TestOverload_JoinsOfOneGroupLeaveTheGateToOthers(t *testing.T) {
	t.Parallel()
	const perGroup = 64
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	c.set(func(c *fakeCluster) { c.proposals = func(fsm.Command) error { return vtop.ErrNotReady } })
	defer c.set(func(c *fakeCluster) { c.proposals = nil })
	node := c.nodes[0]
	join := func(group string, member int) *kmsg.ConsumerGroupHeartbeatRequest {
		return &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: group, MemberID: fmt.Sprint("m", member),
			RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{"t"},
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	}
	for i := range perGroup {
		dial(t, node).send(t, join("a", i))
		dial(t, node).send(t, join("b", i))
	}
	// The proposer has taken the first change of one group or of both.
	eventually(t, "all joins to pass the gate", func() bool { return node.groups.Stats().Waiting >= 2*perGroup-2 })
	next := perGroup
	eventually(t, "a refused join", func() bool { // an earlier join may still be on its way
		next++
		resp := dial(t, node).ask(t, join("a", next)).(*kmsg.ConsumerGroupHeartbeatResponse)
		return resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code
	})
}
