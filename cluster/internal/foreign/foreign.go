// Package foreign remembers the nodes of other clusters that this node has met on the peer port. Such a meeting means
// that both clusters claim one address, so their clients may be split between them.
package foreign

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport"
)

const (
	// shown is how long a node is listed after the last contact. Nodes repeat their calls at least every two seconds.
	shown = 15 * time.Second
	// maxNodes limits the list. Further nodes are left out until others have expired.
	maxNodes = 64
	// maxName is the length of the longest valid name of a node.
	maxName = 63
)

// Node is a node of another cluster.
type Node struct {
	// Cluster is the id of its cluster. It includes the generation if only that differs.
	Cluster string
	Name    string
	Host    string
}

// Nodes is safe for concurrent use. Its zero value is empty.
type Nodes struct {
	mu   sync.Mutex
	seen map[Node]time.Time
}

// Note records a contact between two nodes, if they belong to two clusters. Two recoveries of one cluster count as two
// clusters. A node of an earlier generation does not, because it exits when it learns of the recovery.
func (ns *Nodes) Note(self transport.Self, peer transport.Caller) {
	n := Node{Cluster: peer.Cluster.String(), Name: plain.Line(string(peer.Name[:min(len(peer.Name), maxName)]))}
	n.Host, _, _ = net.SplitHostPort(peer.Addr)
	ours, theirs := vtop.Generation(self.Generation), vtop.Generation(peer.Generation)
	switch {
	case self.Cluster.IsZero() || peer.Cluster.IsZero():
		return
	case self.Cluster != peer.Cluster:
	case ours != theirs && ours.Number() == theirs.Number():
		n.Cluster += " of generation " + theirs.String()
	default:
		return
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.seen == nil {
		ns.seen = map[Node]time.Time{}
	}
	ns.expire()
	if _, known := ns.seen[n]; known || len(ns.seen) < maxNodes {
		ns.seen[n] = time.Now()
	}
}

// Recent returns the nodes that this node is still in contact with, sorted by cluster and name. Each is listed once.
func (ns *Nodes) Recent() []Node {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.expire()
	sorted := slices.SortedFunc(maps.Keys(ns.seen), func(a, b Node) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host))
	})
	return slices.CompactFunc(sorted, func(a, b Node) bool { return a.Cluster == b.Cluster && a.Name == b.Name })
}

func (ns *Nodes) expire() {
	maps.DeleteFunc(ns.seen, func(_ Node, at time.Time) bool { return time.Since(at) > shown })
}
