package fsm

import (
	"fmt"
	"iter"
	"strings"

	"github.com/vtop-log/vtop"
)

// NodeState is the state that an operator has chosen for a node. Whether the node is alive is not part of the
// metadata.
type NodeState uint8

const (
	// NodeActive: the node can get replicas and leases.
	NodeActive NodeState = iota + 1
	// NodeDraining: the node transfers its leases, then its replicas, and gets no new ones. Restarts do not end it.
	NodeDraining
	// NodeGone: the node was removed. It keeps its broker id and gets no replicas or leases.
	NodeGone
)

var nodeStateNames = []string{
	NodeActive:   "active",
	NodeDraining: "draining",
	NodeGone:     "gone",
}

// String returns the name that operators see.
func (s NodeState) String() string { return nameOf(s, nodeStateNames) }

// Addresses are the host:port addresses at which others reach a node; empty means that the node has no such port.
type Addresses struct {
	Kafka  string `cbor:"1,keyasint,omitempty"`
	Peer   string `cbor:"2,keyasint,omitempty"`
	Gossip string `cbor:"3,keyasint,omitempty"`
	Admin  string `cbor:"4,keyasint,omitempty"`
}

// Identity describes one start of one data directory.
type Identity struct {
	// Storage is created once with the data directory, RaftID once with raft.db.
	Storage vtop.StorageID `cbor:"1,keyasint,omitempty"`
	RaftID  string         `cbor:"2,keyasint,omitempty"`
	// Incarnation counts the starts of the data directory; BootNonce is random for each start. Two starts of an original
	// disk never have the same incarnation, so an equal incarnation with another nonce proves that one of them is a copy.
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	BootNonce   vtop.UUID        `cbor:"4,keyasint,omitempty"`
	Addresses   Addresses        `cbor:"5,keyasint,omitempty"`
	Rack        string           `cbor:"6,keyasint,omitempty"`
	// MaxLevel is the highest feature level that the build understands.
	MaxLevel Level `cbor:"7,keyasint,omitempty"`
	// Version is the version of the build. No rule of the state machine may depend on it.
	Version string `cbor:"8,keyasint,omitempty"`
}

// Node is one registered node.
type Node struct {
	Name     vtop.NodeName `cbor:"1,keyasint,omitempty"`
	Broker   vtop.BrokerID `cbor:"2,keyasint,omitempty"`
	Identity `cbor:"3,keyasint,omitempty"`
	State    NodeState `cbor:"4,keyasint,omitempty"`
	// Pending is another data directory that claims the name while the process of its owner is not alive; otherwise
	// nil. For how long a claim exists, see RegisterNode and DropClaim.
	Pending *Claim `cbor:"5,keyasint,omitempty"`
	// RegisteredAt is for display and the status only: Unix milliseconds.
	RegisteredAt int64 `cbor:"6,keyasint,omitempty"`
	// SilentSince is the time since which no Raft leader has had a heartbeat from this start of the node, in Unix
	// milliseconds. It is 0 unless a leader has recorded a silence.
	SilentSince int64 `cbor:"7,keyasint,omitempty" since:"silent-since"`
	// MoreKafka has the advertised addresses of the node's Kafka listeners after the first, separated by commas. It stays
	// when the node restarts, so that clients of those listeners find the node immediately.
	MoreKafka string `cbor:"8,keyasint,omitempty" since:"kafka-listeners"`
}

// KafkaAddresses returns the advertised address of each Kafka listener, in order.
func (n *Node) KafkaAddresses() []string {
	if n.MoreKafka == "" {
		return []string{n.Addresses.Kafka}
	}
	return append([]string{n.Addresses.Kafka}, strings.Split(n.MoreKafka, ",")...)
}

// Claim is a request of another data directory to take over a node name.
type Claim struct {
	Identity `cbor:"1,keyasint,omitempty"`
	// ClaimedAt is for display only: Unix milliseconds.
	ClaimedAt int64 `cbor:"2,keyasint,omitempty"`
}

const recordNode = 2

var nodeDomain = domain{
	create: func(s *State) { s.nodes = newTree(func(a, b *Node) bool { return a.Name < b.Name }) },
	fork:   func(from, to *State) { to.nodes = from.nodes.Copy() },
	check:  (*State).checkNodes,
	records: []recordKind{treeRecords(recordNode, func(s *State) tree[*Node] { return s.nodes },
		func(n *Node) string { return fmt.Sprintf("node %q", n.Name) })},
}

// Node finds a node by its name, even if it is gone.
func (s *State) Node(name vtop.NodeName) (*Node, bool) { return s.nodes.Get(&Node{Name: name}) }

// NodeByBroker finds a node by its broker id. It checks all nodes.
func (s *State) NodeByBroker(id vtop.BrokerID) (*Node, bool) {
	for n := range s.Nodes() {
		if n.Broker == id {
			return n, true
		}
	}
	return nil, false
}

// Nodes iterates over the nodes by name, including those that are gone.
func (s *State) Nodes() iter.Seq[*Node] { return all(s.nodes) }

// NodeCount is the number of nodes ever registered, including those that are gone.
func (s *State) NodeCount() int { return s.nodes.Len() }

func (d *draft) putNode(n *Node) {
	d.s.nodes.Set(n)
	d.nodes, d.s.routingIndex = true, d.index
}

func (s *State) checkNodes() error {
	brokers := make(map[vtop.BrokerID]vtop.NodeName)
	storages := make(map[vtop.StorageID]vtop.NodeName)
	raftIDs := make(map[string]vtop.NodeName)
	for n := range s.Nodes() {
		if n.Broker < 1 || n.Broker > s.lastBroker {
			return fmt.Errorf("node %q: broker id %d is not in 1 to %d", n.Name, n.Broker, s.lastBroker)
		}
		if other, ok := brokers[n.Broker]; ok {
			return fmt.Errorf("nodes %q and %q share broker id %d", other, n.Name, n.Broker)
		}
		brokers[n.Broker] = n.Name
		if n.Incarnation == 0 || n.State < NodeActive || n.State > NodeGone {
			return fmt.Errorf("node %q: invalid incarnation %d or state %d", n.Name, n.Incarnation, n.State)
		}
		if n.State == NodeGone {
			continue
		}
		if other, ok := storages[n.Storage]; ok {
			return fmt.Errorf("nodes %q and %q share data directory %s", other, n.Name, n.Storage)
		}
		if other, ok := raftIDs[n.RaftID]; ok {
			return fmt.Errorf("nodes %q and %q share raft id %s", other, n.Name, n.RaftID)
		}
		storages[n.Storage], raftIDs[n.RaftID] = n.Name, n.Name
	}
	return nil
}

// ActiveNodes counts the nodes that accept replicas. It includes nodes that are down, so that an outage never reduces
// a new topic's number of replicas.
func (s *State) ActiveNodes() (count int) {
	for node := range s.Nodes() {
		if node.State == NodeActive {
			count++
		}
	}
	return count
}
