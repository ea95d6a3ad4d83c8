package kafka

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/share"
)

func only(first, end int) func(*kmsg.ShareFetchRequest) {
	return func(req *kmsg.ShareFetchRequest) { req.Topics[0].Partitions = req.Topics[0].Partitions[first:end] }
}

func waits(millis int32) func(*kmsg.ShareFetchRequest) {
	return func(req *kmsg.ShareFetchRequest) { req.MinBytes, req.MaxWaitMillis = 1, millis }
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
		p, _ := c.nodes[0].State().Shares(inside.Key{}).Get("q", c.ranges[0])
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
	c.want(here.fetch(only(0, 1), waits(20_000)), "0:0-0#2")
	c.want(there.fetch(only(2, 3), waits(1000)), "")
	c.want(here.fetch(only(0, 2), waits(math.MaxInt32)), "") // it must not keep the acknowledgement waiting
	c.want(here.ack(0, 0, share.Accept), "")
	c.want(here.fetch(only(0, 2), waits(20_000)), "1:0-0#2")
	c.want(there.fetch(only(2, 3), waits(300)), "")

	c.configure("share.record.lock.duration.ms", "1000") // the other node has stopped making progress
	c.want(there.fetch(only(2, 3), waits(20_000)), "2:0-0#2")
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

func TestShareFetch_AMemberThatKeepsARecordWaitsOnlyALockTime(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.delivery.count.limit", "2")
	c.write(0, 2, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-1#1")
	c.want(w.ack(0, 0, share.Release), "")
	c.want(w.fetch(), "")
	c.configure("share.record.lock.duration.ms", "1000") // offset 1 keeps its lock, as with renewals
	eventually(t, "the last delivery", func() bool { return w.fetch(waits(100)) == "0:0-0#2" })
	c.want(w.ack(1, 1, share.Accept), "")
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
	here, there := c.worker("first"), c.workerOfN2("first")
	c.want(there.fetch(only(1, 2)), "")
	c.want(here.fetch(only(0, 1), waits(20_000)), "0:0-0#2")
	c.want(there.fetch(only(1, 2), waits(300)), "")
	c.want(here.ack(0, 0, share.Accept), "")
	c.want(there.fetch(only(1, 2), waits(20_000)), "1:0-0#1")
}
