package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// newDefaultQueue has two ranges. n2 leads the second, which has three records and the floor 2.
func newDefaultQueue(t *testing.T) *queueCluster {
	c := newQueueCluster(t, 2, nil)
	c.configure("share.auto.offset.reset", "latest")
	c.grant(c.ranges[1], "n2", true)
	c.write(1, 3, 1, nil)
	r, _ := c.nodes[0].State().Range(c.ranges[1])
	c.mustApply(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: r.ID, Epoch: r.Lease.Epoch, Config: r.ConfigVersion,
		Floor: 2, QuorumPosition: 2, LogEnd: 3}}})
	return c
}

func TestShareFetch_TheFirstOneFixesTheStartOnAllNodes(t *testing.T) {
	for name, tc := range map[string]struct {
		down bool
		want string
	}{"at the leader's end": {false, "1:3-4#1"}, "at the floor, if the leader is silent": {true, "1:2-4#1"}} {
		t.Run(name, func(t *testing.T) {
			c := newDefaultQueue(t)
			c.set(func(*fakeCluster) { c.down = map[vtop.NodeName]bool{"n2": tc.down} })
			c.want(c.worker("a").fetch(only(0, 1)), "")
			c.set(func(*fakeCluster) { clear(c.down) })
			c.write(1, 2, 1, nil)
			c.want(c.workerOfN2("a").fetch(only(1, 2)), tc.want)
		})
	}
}

// The floor says nothing about the records of the last hour.
func TestShareFetch_AStartByDurationWaitsForEveryLeader(t *testing.T) {
	c := newDefaultQueue(t)
	c.configure("share.auto.offset.reset", "by_duration:PT1H")
	c.set(func(*fakeCluster) { c.down = map[vtop.NodeName]bool{"n2": true} })
	begun := func() bool { return c.nodes[0].State().Shares().Has("q") }
	w := c.worker("a")
	if w.fetch(only(0, 1)); begun() {
		t.Fatal("the group has begun without the leader of range 1")
	}
	c.set(func(*fakeCluster) { clear(c.down) })
	if w.fetch(only(0, 1)); !begun() {
		t.Fatal("the group has not begun")
	}
}

func TestShareFetch_BeginsEveryTopicOfTheGroup(t *testing.T) {
	for name, member := range map[string]string{"of another member": "second", "that its member adds later": "first"} {
		t.Run(name, func(t *testing.T) {
			c := newDefaultQueue(t)
			mail, w := c.topic("mail", 1), c.worker("first")
			c.grant(mail[0], "n2", true)
			if member == w.id {
				c.want(w.fetch(only(0, 1)), "")
			}
			join := shareHeartbeat(member)
			join.SubscribedTopicNames = []string{"jobs", "mail"}
			c.want(codeText(dial(t, c.coordinator("q")).ask(t, join).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode), "")
			if member != w.id { // a running member may not fetch again for a long time
				c.want(w.fetch(only(0, 1)), "")
			}
			c.ranges = mail
			c.write(0, 2, 1, nil)
			c.want(c.workerOfN2(member).fetch(), "0:0-1#1")
		})
	}
}

func TestShareFetch_ARecreatedTopicBeginsAtZero(t *testing.T) {
	c := newDefaultQueue(t)
	c.mustApply(&fsm.DeleteTopic{ID: c.ranges[0].Topic})
	c.ranges = c.topic("jobs", 1)
	c.grant(c.ranges[0], "n1", true)
	c.write(0, 20, 1, nil)
	c.want(c.worker("first").fetch(), "0:0-19#1")
}

func TestShareFetch_AProvisionalStartDoesNotMoveForward(t *testing.T) {
	for name, age := range map[string]time.Duration{"a new one": 0, "an old one": time.Hour} {
		t.Run(name, func(t *testing.T) {
			c := newDefaultQueue(t)
			first, _ := c.nodes[0].State().Range(c.ranges[0])
			c.mustApply(&fsm.UpdateShares{Items: []fsm.ShareUpdate{{Group: "q", Range: first.ID, Epoch: first.Lease.Epoch,
				Latest: true, At: time.Now().Add(-age).UnixMilli()}}})
			c.write(1, 2, 1, nil)
			c.want(c.workerOfN2("a").fetch(only(1, 2)), "1:2-4#1")
		})
	}
}
