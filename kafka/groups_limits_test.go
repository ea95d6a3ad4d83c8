package kafka

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// The numbers are those of docs/guarantees.md.
func TestGroups_TheGroupAfterTheLastOneGetsAFittingAnswer(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	offsets := []fsm.GroupOffset{{Range: c.topic("t", 1)[0]}}
	fill := &fsm.UpdateGroups{Node: "n1", Incarnation: 1, At: time.Now().UnixMilli()}
	for i := range 50_000 - 1 {
		id := fmt.Sprint(i)
		fill.Items = append(fill.Items, fsm.GroupItem{Group: id, Epoch: c.nodes[0].State().CoordinatorOf(id).Epoch,
			Header: &fsm.GroupHeader{Kind: fsm.GroupClassic, EmptySince: time.Now().UnixMilli()}, PutOffsets: offsets})
		if len(fill.Items) == 10_000 || i == 50_000-2 {
			fill.Sequence++
			c.mustApply(fill)
			fill.Items = nil
		}
	}
	if n := c.nodes[0].State().GroupCount(); n != 50_000-1 {
		t.Fatalf("%d groups exist", n)
	}
	c.spreadSlots() // new leases, because the coordinator did not propose these commands
	conn := dial(t, c.nodes[0])
	eventually(t, "the 50,000th group", func() bool { return conn.commit(t, commitRequest("last", "", -1, "t", 1)) == 0 })

	wantCode(t, "commit", conn.commit(t, commitRequest("a", "", -1, "t", 1)), kerr.PolicyViolation)
	wantCode(t, "join", conn.join(t, joinRequest(3, "b", "", nil)).ErrorCode, kerr.PolicyViolation)
	beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Group, beat.RebalanceTimeoutMillis, beat.SubscribedTopicNames = "c", 1000, []string{"t"}
	beat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	resp := conn.ask(t, beat).(*kmsg.ConsumerGroupHeartbeatResponse)
	wantCode(t, "heartbeat", resp.ErrorCode, kerr.PolicyViolation)
	if resp.ErrorMessage == nil || !strings.Contains(*resp.ErrorMessage, "50000 groups exist") {
		t.Errorf("the message does not name the limit: %v", resp.ErrorMessage)
	}
	wantCode(t, "a group that exists", conn.commit(t, commitRequest("last", "", -1, "t", 2)), nil)
}

func TestGroups_LengthsAtTheirLimitAndOneAbove(t *testing.T) {
	_, conn := dialTopic(t, 1, "t", 1)
	commit := func(group, metadata int) int16 {
		req := commitRequest(strings.Repeat("g", group), "", -1, "t", 1)
		req.Topics[0].Partitions[0].Metadata = new(strings.Repeat("m", metadata))
		return conn.commit(t, req)
	}
	wantCode(t, "both at the limit", commit(1024, 4096), nil)
	wantCode(t, "a longer group id", commit(1025, 0), kerr.InvalidGroupID)
	wantCode(t, "longer metadata", commit(1, 4097), kerr.OffsetMetadataTooLarge)
	join := func(name, subscription int) int16 {
		return conn.join(t, joinRequest(3, fmt.Sprint(name, subscription), "", func(r *kmsg.JoinGroupRequest) {
			r.ProtocolType, r.Protocols[0].Name = strings.Repeat("t", name), strings.Repeat("p", name)
			r.Protocols[0].Metadata = make([]byte, subscription)
		})).ErrorCode
	}
	wantCode(t, "names and a subscription at the limit", join(1024, 1<<20), nil)
	wantCode(t, "longer names", join(1025, 1), kerr.InvalidRequest)
	wantCode(t, "a larger subscription", join(1, 1<<20+1), kerr.GroupMaxSizeReached)
}
