package transport

import (
	"context"
	"fmt"
	"net"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Self is the identity of this node. It is sent with every call and connection.
type Self struct {
	Name vtop.NodeName
	// Cluster is zero until the node belongs to a cluster. It is stored durably before Raft starts. Without it, Raft
	// and stream connections are refused.
	Cluster vtop.ClusterID
	// Generation counts recoveries from a lost metadata quorum. Nodes of different generations refuse each other.
	Generation uint64
	Storage    vtop.StorageID
	// Incarnation is 0 until it is known.
	Incarnation vtop.Incarnation
	// ServerID is the Raft server id; empty until raft.db exists.
	ServerID string
}

// Caller is the identity that the node at the other end has sent. With TLS, its certificate proves Name.
type Caller struct {
	Self
	// Addr is the remote address of the connection. It cannot be used to connect to the node.
	Addr string
}

// Target is the node that a call or connection is for.
type Target struct {
	// Name may be empty if only an address is known; then any node may answer.
	Name vtop.NodeName
	// Addr is host:port of the peer port.
	Addr string
	// Server is the Raft server id that a Raft connection is for. Other servers refuse the connection. So a node that
	// has lost its raft.db never votes or acknowledges as the server that it was before (I10).
	Server string
}

// String describes the target for error texts.
func (t Target) String() string {
	if t.Name == "" {
		return t.Addr
	}
	return fmt.Sprintf("node %q at %s", t.Name, t.Addr)
}

// NetDialer opens TCP connections; *net.Dialer implements it. Tests use it to inject faults.
type NetDialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// fits refuses a caller that may not talk to self, with an error that names both sides. If needCluster is false, the
// call is also allowed while one of them has no cluster yet.
func fits(self Self, from Caller, to vtop.NodeName, needCluster bool) error {
	known := !from.Cluster.IsZero() && !self.Cluster.IsZero()
	switch {
	case from.Name == "":
		return refusef(ErrInvalid, "the caller at %s has not sent its name", from.Addr)
	case known && from.Cluster != self.Cluster:
		return refusef(ErrWrongCluster,
			"node %q at %s belongs to cluster %s, but node %q to cluster %s: check --join, and whether an address was reused",
			from.Name, from.Addr, from.Cluster, self.Name, self.Cluster)
	case sameGeneration(self, from) != nil:
		return sameGeneration(self, from)
	case to != "" && to != self.Name:
		return refusef(ErrWrongNode, "node %q at %s called node %q, but this is node %q: its address list is out of date",
			from.Name, from.Addr, to, self.Name)
	case !known && needCluster:
		return refusef(vtop.ErrNotReady,
			"node %q (cluster %s) and node %q (cluster %s) are not in the same cluster yet: wait until both have joined",
			from.Name, clusterText(from.Cluster), self.Name, clusterText(self.Cluster))
	}
	return nil
}

// sameGeneration refuses a node of the same cluster whose metadata has another generation.
func sameGeneration(self Self, from Caller) error {
	if from.Cluster.IsZero() || from.Cluster != self.Cluster || from.Generation == self.Generation {
		return nil
	}
	return &PeerError{
		Code: peerpb.Code_CODE_WRONG_GENERATION, Generation: vtop.Generation(from.Generation),
		Message: fmt.Sprintf("%s: node %q at %s has generation %s of cluster %s, node %q has generation %s: the metadata "+
			"was recovered without one of them, see 'Most metadata voters are lost' in docs/troubleshooting.md",
			ErrWrongGeneration, from.Name, from.Addr, vtop.Generation(from.Generation), self.Cluster, self.Name,
			vtop.Generation(self.Generation)),
	}
}

func clusterText(id vtop.ClusterID) string {
	if id.IsZero() {
		return "none yet"
	}
	return id.String()
}
