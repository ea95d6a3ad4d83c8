package kafka

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

func only(first, end int) func(*kmsg.ShareFetchRequest) {
	return func(req *kmsg.ShareFetchRequest) { req.Topics[0].Partitions = req.Topics[0].Partitions[first:end] }
}

func waits(millis int32) func(*kmsg.ShareFetchRequest) {
	return func(req *kmsg.ShareFetchRequest) { req.MinBytes, req.MaxWaitMillis = 1, millis }
}

// poll repeats a fetch until it has a result. A node answers early while the member has suspects.
func (w *worker) poll(edits ...func(*kmsg.ShareFetchRequest)) (got string) {
	w.c.t.Helper()
	eventually(w.c.t, "records", func() bool {
		got = w.fetch(append(edits, waits(math.MaxInt32))...)
		return got != ""
	})
	return got
}

// pollFor is poll for a limited time.
func (w *worker) pollFor(limit time.Duration, edits ...func(*kmsg.ShareFetchRequest)) (got string) {
	for end := time.Now().Add(limit); got == "" && time.Now().Before(end); {
		got = w.fetch(append(edits, waits(100))...)
	}
	return got
}

// judge gives consecutive offsets of range 0 a verdict each.
func (w *worker) judge(first int64, verdicts ...int8) {
	w.c.t.Helper()
	req := w.ackRequest(first, first+int64(len(verdicts))-1, 0)
	req.Topics[0].Partitions[0].AcknowledgementBatches[0].AcknowledgeTypes = verdicts
	req.IsRenewAck = slices.Contains(verdicts, share.Renew)
	w.c.want(ackError(w.ask(w.c.t, req)), "")
}

func (c *queueCluster) workerOfN2(id string) *worker {
	return &worker{rawConn: dial(c.t, c.nodes[1]), c: c, id: id}
}

// crash closes all connections that have a session, and waits until their deliveries are stored as failed.
func (c *queueCluster) crash(all ...*worker) {
	for _, w := range all {
		w.Close()
	}
	eventually(c.t, "the crash is stored", func() bool {
		p, _ := c.nodes[0].State().Shares().Get("q", c.ranges[0])
		return len(p.Runs) > 0 && c.nodes[0].shares.Sessions()+c.nodes[1].shares.Sessions() == 0
	})
}

func TestShareFetch_AMemberHasOneLastDeliveryAtATime(t *testing.T) {
	c := newQueueCluster(t, 3, nil)
	c.configure("share.delivery.count.limit", "2")
	c.grant(c.ranges[2], "n2", true)
	for i := range c.ranges {
		c.write(i, 1, 1, nil)
	}
	here, there := c.worker("a"), c.workerOfN2("a")
	c.want(here.fetch(only(0, 2))+" "+there.fetch(only(2, 3)), "0:0-0#1 1:0-0#1 2:0-0#1")
	c.crash(here, there)
	here, there = c.worker("a"), c.workerOfN2("a")
	c.want(here.poll(only(0, 1)), "0:0-0#2")
	c.want(there.pollFor(time.Second, only(2, 3)), "")
	c.want(here.fetch(only(0, 2), waits(math.MaxInt32)), "") // it must not keep the acknowledgement waiting
	c.want(here.ack(0, 0, share.Accept), "")
	c.want(here.poll(only(0, 2)), "1:0-0#2")
	c.want(there.pollFor(300*time.Millisecond, only(2, 3)), "")

	c.configure("share.record.lock.duration.ms", "1000") // the other node has stopped making progress
	c.want(there.poll(only(2, 3)), "2:0-0#2")
}

// Each new record might crash the member.
func TestShareFetch_ALastDeliveryIsAloneInItsSession(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 3, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-2#1")
	c.want(w.ack(0, 0, share.Release), "")
	c.write(0, 1, 1, nil)
	c.want(w.fetch(waits(math.MaxInt32)), "")
	c.want(w.ack(1, 2, share.Accept), "")
	c.want(w.fetch(), "0:0-0#2")
	c.want(w.fetch(waits(math.MaxInt32)), "")
	c.want(c.worker("b").fetch(), "0:3-3#1")
	c.write(0, 1, 1, nil)
	c.want(w.ack(0, 0, share.Accept), "")
	c.want(w.fetch(), "0:4-4#1")
}

func TestShareFetch_ALastDeliveryDoesNotWaitForARenewedLock(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 2, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-1#1")
	w.judge(0, share.Release)
	c.want(w.fetch(), "")
	w.judge(1, share.Renew)
	c.want(w.fetch(), "0:0-0#2")
	c.write(0, 1, 1, nil)
	c.want(w.fetch(), "")
	c.configure("share.record.lock.duration.ms", "1000") // offset 0 keeps its lock, as with renewals
	c.want(w.poll(), "0:2-2#1")
}

func TestShareFetch_NewRecordsTakeTurnsWithLastDeliveries(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 3, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-2#1")
	c.want(w.ack(0, 2, share.Release), "")
	c.write(0, 2, 1, nil)
	c.want(w.fetch(), "0:0-0#2")
	w.judge(0, share.Release)
	c.want(w.fetch(), "0:3-4#1")
	c.want(w.ack(3, 4, share.Accept), "")
	c.want(w.fetch(), "0:1-1#2")
	w.judge(1, share.Release)
	c.want(w.fetch(), "0:2-2#2")
}

// librdkafka asks one node at a time.
func TestShareFetch_DoesNotWaitWhileAnotherNodeHasSuspects(t *testing.T) {
	c := newQueueCluster(t, 2, nil)
	c.configure("share.delivery.count.limit", "2")
	c.grant(c.ranges[1], "n2", true)
	c.write(0, 1, 1, nil)
	here := c.worker("first")
	c.want(here.fetch(only(0, 1)), "0:0-0#1")
	here.judge(0, share.Release)
	c.want(c.workerOfN2("first").fetch(only(1, 2), waits(math.MaxInt32)), "")
}

// newPickyQueue has a worker that has released the offsets 1 and 3, and accepted their neighbours.
func newPickyQueue(t *testing.T) (*queueCluster, *worker) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 5, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-4#1")
	w.judge(0, share.Accept, share.Release, share.Accept, share.Release, share.Accept)
	c.write(0, 1, 1, nil)
	return c, w
}

// A member may release a whole poll because of a new record.
func TestShareFetch_RecordsThatWereSingledOutComeTogetherButWithoutOthers(t *testing.T) {
	c, w := newPickyQueue(t)
	c.want(w.fetch(), "0:1-1#2 0:3-3#2")
	c.want(w.fetch(), "0:5-5#1")
	w.judge(1, share.Release)
	w.judge(3, share.Release)
	c.want(w.fetch(), "")
	c.want(c.progress(), "{5 []}")
}

func TestShareFetch_ACrashGivesUpNoRecordThatWasSingledOut(t *testing.T) {
	for name, before := range map[string]func(*worker){
		"before its last delivery": func(*worker) {},
		"during it":                func(w *worker) { w.c.want(w.fetch(), "0:1-1#2 0:3-3#2") },
		"after which the client releases it and closes": func(w *worker) {
			w.c.want(w.fetch(), "0:1-1#2 0:3-3#2")
			req := w.ackRequest(1, 1, share.Release)
			req.ShareSessionEpoch = queues.Closes
			w.c.want(ackError(w.ask(w.c.t, req)), "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, w := newPickyQueue(t)
			before(w)
			c.crash(w)
			c.want(c.worker("b").poll(), "0:1-1#2")
		})
	}
}

// The member may have crashed on a record from another node.
func TestShareFetch_OnlyItsSecondCrashGivesUpARecord(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 1, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-0#1")
	w.judge(0, share.Release)
	c.want(w.fetch(), "0:0-0#2")
	c.crash(w)
	w = c.worker("b")
	c.want(w.pollFor(10*time.Second), "0:0-0#2")
	w.Close()
	c.awaitProgress("{1 []}")
}

func TestShareFetch_AnUnreadableLastDeliveryStopsNoOtherRange(t *testing.T) {
	c := newQueueCluster(t, 2, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 1, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-0#1")
	w.judge(0, share.Release)
	c.set(func(*fakeCluster) { c.log(c.ranges[0]).high = 0 })
	c.write(1, 1, 1, nil)
	c.want(w.fetch(), "1:0-0#1")
}

// With the default limit, crashes leave only a few last deliveries.
func TestShareFetch_ManyInheritedLastDeliveriesDoNotHoldBackNewRecords(t *testing.T) {
	c := newQueueCluster(t, 2, nil)
	c.grant(c.ranges[1], "n2", true)
	c.write(0, 100, 1, nil)
	c.want(c.worker("a").fetch(only(0, 1)), "0:0-99#1")
	c.write(1, 1, 1, nil)
	crashing := c.workerOfN2("a")
	c.want(crashing.fetch(only(1, 2)), "1:0-0#1")
	crashing.Close()
	eventually(t, "the crash is stored", func() bool {
		p, _ := c.nodes[0].State().Shares().Get("q", c.ranges[1])
		return len(p.Runs) > 0
	})
	r, _ := c.nodes[0].State().Range(c.ranges[0])
	p, _ := c.nodes[0].State().Shares().Get("q", r.ID)
	c.mustApply(&fsm.UpdateShares{Items: []fsm.ShareUpdate{{Group: "q", Range: r.ID, Epoch: r.Lease.Epoch,
		ShareEpoch: p.Epoch, Runs: []share.Run{{First: 0, End: 100, Deliveries: 4}}}}})
	c.write(1, 1, 1, nil)
	c.want(c.workerOfN2("first").fetch(only(1, 2)), "1:1-1#1") // offset 0 may crash the member again
}

// A member that singles out one record judges the others singly too.
func TestShareFetch_AFewNeighboursCanBeSingledOut(t *testing.T) {
	const accept, release = share.Accept, share.Release
	for want, verdicts := range map[string][]int8{
		"0:0-1#2 0:3-3#2": {release, release, accept, release, accept},
		"0:0-0#2":         {release, release, accept, accept, accept},
	} {
		c := newQueueCluster(t, 1, nil)
		c.configure("share.delivery.count.limit", "2")
		c.write(0, 5, 1, nil)
		w := c.worker("a")
		c.want(w.fetch(), "0:0-4#1")
		w.judge(0, verdicts...)
		c.want(w.fetch(), want)
	}
}

func TestShareFetch_OtherNodesWaitForTheLastDeliveriesThatAMemberInherits(t *testing.T) {
	c := newQueueCluster(t, 2, nil)
	c.configure("share.delivery.count.limit", "2")
	c.grant(c.ranges[1], "n2", true)
	c.write(0, 1, 1, nil)
	crashing := c.worker("a")
	c.want(crashing.fetch(only(0, 1)), "0:0-0#1")
	c.crash(crashing)
	c.write(1, 1, 1, nil)

	// A node may get a member's fetch before it has applied the assignment that caused it.
	c.topic("mail", 1)
	join := shareHeartbeat("early")
	join.SubscribedTopicNames = []string{"mail"}
	c.want(codeText(dial(t, c.coordinator("q")).ask(t, join).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode), "")
	c.want(c.workerOfN2("early").fetch(only(1, 2)), "")

	here, there := c.worker("first"), c.workerOfN2("first")
	c.want(there.fetch(only(1, 2)), "")
	c.want(here.poll(only(0, 1)), "0:0-0#2")
	c.want(there.pollFor(300*time.Millisecond, only(1, 2)), "")
	c.want(here.ack(0, 0, share.Accept), "")
	c.want(there.poll(only(1, 2)), "1:0-0#1")
}
