package kafka

import (
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// view is the cluster as clients see it: one applied state, plus the liveness of the nodes. It judges each node only
// once, so a response is consistent and does not read the clock for each range. It belongs to one goroutine.
type view struct {
	state *fsm.State
	node  Node
	// listener is the position of the listener whose addresses the client needs.
	listener int
	// listsDown, if set, chooses the nodes that are down and yet belong in the list of brokers.
	listsDown func(vtop.NodeName) bool
	// moves is optional.
	moves  leaseMoves
	judged map[vtop.NodeName]judgement
}

func viewOf(n Node) *view { return &view{state: n.State(), node: n} }

// view returns the cluster as the client of this connection can reach it.
func (c *conn) view() *view { return c.viewAt(c.server.node.State()) }

func (c *conn) viewAt(state *fsm.State) *view {
	return &view{state: state, node: c.server.node, listener: c.port.position, moves: c.server.node}
}

// judgement is a node with its liveness. It is zero for an unknown node.
type judgement struct {
	*fsm.Node
	// alive says whether clients may be sent to the node. mayLead differs only for this node, which always serves
	// clients, but cannot lead after its lease time has passed.
	alive, mayLead bool
}

func (v *view) judge(name vtop.NodeName) judgement {
	j, ok := v.judged[name]
	if ok {
		return j
	}
	if j.Node, ok = v.state.Node(name); ok && j.State != fsm.NodeGone && v.hasListener(j.Node) {
		j.mayLead = v.node.Alive(name)
		j.alive = j.mayLead || name == v.node.Self()
	}
	if v.judged == nil {
		v.judged = map[vtop.NodeName]judgement{}
	}
	v.judged[name] = j
	return j
}

func (v *view) hasListener(n *fsm.Node) bool {
	return v.listener == 0 || v.listener < len(n.KafkaAddresses())
}

// broker is one node as clients see it.
type broker struct {
	id   int32
	host string
	port int32
	rack *string
}

// alive says whether clients may be sent to a node.
func (v *view) alive(n *fsm.Node) bool { return v.judge(n.Name).alive }

// brokers lists the live nodes but those of omits, and those of listsDown that have not been removed, sorted by name.
func (v *view) brokers() []broker {
	var out []broker
	for n := range v.state.Nodes() {
		listed := v.alive(n) && !v.omits(n) || v.listsDown != nil && n.State != fsm.NodeGone && v.listsDown(n.Name)
		if b, ok := v.asBroker(n); ok && listed {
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
	return v.asBroker(n)
}

// asBroker converts a node to a broker. It returns false if the node has no valid address for the listener.
func (v *view) asBroker(n *fsm.Node) (broker, bool) {
	if !v.hasListener(n) {
		return broker{}, false
	}
	host, port, ok := splitAddress(n.KafkaAddresses()[v.listener])
	return broker{id: int32(n.Broker), host: host, port: int32(port), rack: orNil(n.Rack)}, ok
}

func splitAddress(address string) (host string, port uint16, ok bool) {
	host, digits, err := net.SplitHostPort(address)
	number, invalid := strconv.ParseUint(digits, 10, 16)
	return host, uint16(number), err == nil && invalid == nil
}

// controller returns the broker to which clients send metadata changes. That is the Raft leader if it is known, or
// else this node, which forwards them. It returns -1 if this node is not registered yet.
func (v *view) controller() int32 {
	if name, ok := v.node.RaftLeader(); ok {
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
	if n := v.judge(r.Lease.Holder); n.mayLead && n.Incarnation == r.Lease.Incarnation {
		return int32(n.Broker), true
	}
	return -1, false
}

// replicaLists has the voters of a range in target order. inSync has those that are alive, may vote and are up to
// date, and offline those that are down.
type replicaLists struct{ all, inSync, offline []int32 }

// fill replaces the lists with those of r, and reuses their memory.
func (l *replicaLists) fill(v *view, r *fsm.Range) {
	l.all, l.inSync, l.offline = l.all[:0], l.inSync[:0], l.offline[:0]
	for _, name := range r.Target {
		for i := range r.Replicas {
			if r.Replicas[i].Node == name {
				l.add(v, r, &r.Replicas[i])
			}
		}
	}
	for i := 0; i < len(r.Replicas) && len(l.all) < len(r.Replicas); i++ {
		if !slices.Contains(r.Target, r.Replicas[i].Node) {
			l.add(v, r, &r.Replicas[i])
		}
	}
}

func (l *replicaLists) add(v *view, r *fsm.Range, rep *fsm.Replica) {
	n := v.judge(rep.Node)
	if rep.Role != fsm.Voter || n.Node == nil {
		return
	}
	id := int32(n.Broker)
	l.all = append(l.all, id)
	switch {
	case !n.alive:
		l.offline = append(l.offline, id)
	case rep.CanVote() && (r.Lease.HeldBy(rep.Node, n.Incarnation) || !slices.Contains(r.Lagging, rep.ID)):
		l.inSync = append(l.inSync, id)
	}
}

// replicas returns new replicaLists for a range.
func (v *view) replicas(r *fsm.Range) (all, inSync, offline []int32) {
	var l replicaLists
	l.fill(v, r)
	return l.all, l.inSync, l.offline
}

// replicaCount is the number of voters of a topic's first range: what clients call its replication factor.
func (v *view) replicaCount(t *fsm.Topic) int {
	r, ok := v.state.Range(vtop.Range{Topic: t.ID})
	if !ok {
		return 0
	}
	return len(r.Voters())
}

// leaderTable records when each range was first seen without a leader, so that requests wait only after a recent
// loss. A range that has lost its majority must not slow down every Metadata request for hours. The zero value is
// ready to use.
type leaderTable struct {
	count  atomic.Int32
	mu     sync.Mutex
	losses map[vtop.Range]leaderLoss
}

// leaderLoss is when a range was first seen without a leader in an epoch.
type leaderLoss struct {
	epoch vtop.Epoch
	since time.Time
}

// freshLoss is how long the loss of a leader counts as recent.
const freshLoss = 5 * time.Second

// fresh records that r has no leader, and reports whether the loss is recent.
func (t *leaderTable) fresh(r *fsm.Range, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if loss, ok := t.losses[r.ID]; ok && loss.epoch >= r.LastEpoch {
		return now.Sub(loss.since) < freshLoss
	}
	if t.losses == nil || len(t.losses) > fsm.MaxRanges+fsm.GroupSlots { // only deleted ranges can fill it (I13)
		t.losses = map[vtop.Range]leaderLoss{}
	}
	t.losses[r.ID] = leaderLoss{r.LastEpoch, now}
	t.count.Store(int32(len(t.losses)))
	return true
}

// led notes that r has a leader.
func (t *leaderTable) led(r vtop.Range) {
	if t.count.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.losses, r)
	t.count.Store(int32(len(t.losses)))
}
