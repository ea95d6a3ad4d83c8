package kafka

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// slowNode is leaseMoves for a cluster in which the disk of one node is slow.
type slowNode struct {
	steady
	name vtop.NodeName
}

func (n slowNode) DiskAvoided(name vtop.NodeName) bool { return name == n.name }

func TestMetadata_OmitsASlowNodeWithoutWork(t *testing.T) {
	// n1 leads a range, n2 coordinates all groups, and n4 is the controller.
	all := []int32{1, 2, 3, 4}
	for slow, want := range map[vtop.NodeName][]int32{"n1": all, "n2": all, "n3": {1, 2, 4}, "n4": all} {
		c := newFakeCluster(t, 4, nil)
		c.topic("t", 1)
		for slot := range fsm.Slot(fsm.GroupSlots) {
			c.moveSlot(slot, "n2")
		}
		for _, n := range c.nodes {
			c.set(func(*fakeCluster) { n.leaseMoves = slowNode{name: slow} })
			var got []int32
			for _, b := range dial(t, n).ask(t, metadataRequest(9, false)).(*kmsg.MetadataResponse).Brokers {
				got = append(got, b.NodeID)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s is slow: got the brokers %v, want %v", slow, got, want)
			}
		}
	}
}

func TestFetch_NoReferralToASlowNode(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	c.topic("t", 1)
	dial(t, c.nodes[0]).ask(t, produceRequest(9, -1, "t", 0, oneBatch("x", nil)))
	for node, want := range []int32{-1, 1} {
		c.set(func(c *fakeCluster) { c.nodes[node].leaseMoves = slowNode{name: "n2"} })
		req := fetchRequest(12, "t", 0, 0)
		req.Rack = "rack-n2"
		if p := fetched(dial(t, c.nodes[node]).ask(t, req)); p.ErrorCode != 0 || p.PreferredReadReplica != want {
			t.Errorf("n%d answers %+v, want a referral to %d", node+1, p, want)
		}
	}
}

// silentNode is leaseMoves for a cluster in which n1 misses heartbeats, until it has been asked about a number of
// times.
type silentNode struct {
	steady
	asks *atomic.Int32
}

func (n silentNode) FallingSilent(name vtop.NodeName) bool {
	return name == "n1" && n.asks.Add(-1) >= 0
}

func TestMetadata_OfFranzWaitsForTheVerdictOnASilentLeader(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	c.topic("t", 1)
	for software, want := range map[string]int32{"kgo": -1, "apache-kafka-java": 3} {
		var asks atomic.Int32
		asks.Store(3)
		c.set(func(c *fakeCluster) { c.nodes[1].leaseMoves = silentNode{asks: &asks} })
		conn := dial(t, c.nodes[1])
		conn.ask(t, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
		if conn.ask(t, metadataRequest(9, false, "t")); asks.Load() != want {
			t.Errorf("%s got its answer with %d doubts left, want %d", software, asks.Load(), want)
		}
	}
}
