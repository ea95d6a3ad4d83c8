package kafka

import (
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// view is the cluster as clients see it: one applied state, plus the liveness of the nodes.
type view struct {
	state *fsm.State
	node  Node
}

// broker is one node as clients see it.
type broker struct {
	id   int32
	host string
	port int32
	rack *string
}

// alive says whether clients may be sent to a node.
func (v *view) alive(n *fsm.Node) bool {
	return n.State != fsm.NodeGone && (n.Name == v.node.Self() || v.node.Alive(n.Name))
}

// brokers lists the live nodes, sorted by name.
func (v *view) brokers() []broker {
	var out []broker
	for n := range v.state.Nodes() {
		if b, ok := asBroker(n); ok && v.alive(n) {
			out = append(out, b)
		}
	}
	return out
}

// broker returns the live node with the given broker id.
func (v *view) broker(id int32) (broker, bool) {
	n, ok := v.state.NodeByBroker(vtop.BrokerID(id))
	if !ok || !v.alive(n) {
		return broker{}, false
	}
	return asBroker(n)
}

// asBroker converts a node to a broker. It returns false if the node has no valid Kafka address.
func asBroker(n *fsm.Node) (broker, bool) {
	host, port, err := net.SplitHostPort(n.Addresses.Kafka)
	if err != nil {
		return broker{}, false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return broker{}, false
	}
	b := broker{id: int32(n.Broker), host: host, port: int32(number)}
	if n.Rack != "" {
		rack := n.Rack
		b.rack = &rack
	}
	return b, true
}

// controller returns the broker to which clients send metadata changes. That is the Raft leader if it is known, or
// else this node, which forwards them. It returns -1 if this node is not registered yet.
func (v *view) controller() int32 {
	if name, ok := v.node.Controller(); ok {
		if n, ok := v.state.Node(name); ok && v.alive(n) {
			return int32(n.Broker)
		}
	}
	if n, ok := v.state.Node(v.node.Self()); ok {
		return int32(n.Broker)
	}
	return -1
}

// leader returns the broker that holds the range's lease, if it is alive and has not restarted since the grant (I5).
// A holder that is still being promoted counts, because requests wait there until it serves.
func (v *view) leader(r *fsm.Range) (id int32, ok bool) {
	if r.Lease.Holder == "" {
		return -1, false
	}
	n, known := v.state.Node(r.Lease.Holder)
	if !known || n.Incarnation != r.Lease.Incarnation || !v.alive(n) || !v.node.Alive(n.Name) {
		return -1, false // v.alive is always true for this node, but Node.Alive is false while it cannot lead
	}
	return int32(n.Broker), true
}

// replicas returns the voters of a range in target order. inSync has those that are alive and may vote, and offline
// those that are down.
func (v *view) replicas(r *fsm.Range) (all, inSync, offline []int32) {
	all, inSync = make([]int32, 0, len(r.Replicas)), make([]int32, 0, len(r.Replicas))
	add := func(rep fsm.Replica) {
		n, ok := v.state.Node(rep.Node)
		if !ok {
			return
		}
		id := int32(n.Broker)
		all = append(all, id)
		switch up := v.alive(n); {
		case up && rep.CanVote():
			inSync = append(inSync, id)
		case !up:
			offline = append(offline, id)
		}
	}
	voters := r.Voters()
	for _, name := range r.Target {
		for i, rep := range voters {
			if rep.Node == name {
				add(rep)
				voters = append(voters[:i], voters[i+1:]...)
				break
			}
		}
	}
	for _, rep := range voters {
		add(rep)
	}
	return all, inSync, offline
}

// active counts the nodes that can receive new replicas.
func (v *view) active() int {
	count := 0
	for n := range v.state.Nodes() {
		if n.State == fsm.NodeActive {
			count++
		}
	}
	return count
}

// replicaCount is the number of voters of a topic's first range: what clients call its replication factor.
func (v *view) replicaCount(t *fsm.Topic) int {
	r, ok := v.state.Range(vtop.Range{Topic: t.ID})
	if !ok {
		return 0
	}
	return len(r.Voters())
}

// partition builds the Metadata response for one range, and reports whether the range has a leader.
func (v *view) partition(r *fsm.Range) (kmsg.MetadataResponseTopicPartition, bool) {
	p := kmsg.NewMetadataResponseTopicPartition()
	p.Partition = r.ID.Index
	p.LeaderEpoch = int32(r.LastEpoch)
	p.Replicas, p.ISR, p.OfflineReplicas = v.replicas(r)
	var ok bool
	p.Leader, ok = v.leader(r)
	return p, ok
}

// leaderTable records when each range was first seen without a leader, so that requests wait only after a recent
// loss. A range that has lost its majority must not slow down every Metadata request for hours. The zero value is
// ready to use.
type leaderTable struct {
	count atomic.Int32
	mu    sync.Mutex
	since map[vtop.Range]time.Time
}

const (
	// freshLoss is how long the loss of a leader counts as recent.
	freshLoss = 5 * time.Second
	// maxLeaderTable limits the table. When it is full, requests do not wait for further ranges.
	maxLeaderTable = 10_000
)

// fresh records that r has no leader, and reports whether the loss is recent.
func (t *leaderTable) fresh(r vtop.Range, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if since, ok := t.since[r]; ok {
		return now.Sub(since) < freshLoss
	}
	if t.since == nil {
		t.since = map[vtop.Range]time.Time{}
	}
	if len(t.since) >= maxLeaderTable {
		for old, since := range t.since { // remove old entries, such as those of deleted topics
			if now.Sub(since) > time.Hour {
				delete(t.since, old)
			}
		}
		if len(t.since) >= maxLeaderTable {
			return false
		}
	}
	t.since[r] = now
	t.count.Store(int32(len(t.since)))
	return true
}

// led notes that r has a leader.
func (t *leaderTable) led(r vtop.Range) {
	if t.count.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.since, r)
	t.count.Store(int32(len(t.since)))
}
