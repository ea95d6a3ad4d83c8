package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/transport"
)

// admit decides whether a node of this cluster may use the peer port for more than joining (transport.Options.Admit).
func (n *Node) admit(from transport.Caller, access transport.Access) error {
	err := member(n.State(), from.Self)
	if err == nil || errors.Is(err, transport.ErrRemoved) || access != transport.AccessRaft {
		return err
	}
	// This node does not know a Raft leader that registered while it was down, and can only learn about it from that
	// leader. So a node without a leader accepts Raft traffic from every server that was not removed. Raft's own
	// checks of terms and logs keep this safe.
	if !n.opened.Load() {
		return nil
	}
	if leader, ok := n.meta.LeaderName(); ok && leader != from.Name {
		return err
	}
	return nil
}

// heard is called when a member of a cluster connects to this node before it has joined one.
func (n *Node) heard(from transport.Caller) {
	if n.opened.Load() {
		n.meta.Heard(from)
	}
}

// member returns nil if the caller is a registered node and uses its registered data directory. Only a removal is a
// permanent error, because the other cases may be resolved by metadata that this node has not applied yet.
func member(st *fsm.State, from transport.Self) error {
	node, known := st.Node(from.Name)
	switch {
	case !known:
		return fmt.Errorf("%w: node %q is not registered in this cluster", vtop.ErrNotReady, from.Name)
	case node.Storage != from.Storage:
		return fmt.Errorf("%w: node %q has data directory %s, but %s is registered: "+
			"run 'vtopctl node replace %s %s' to admit it",
			vtop.ErrNotReady, from.Name, from.Storage, node.Storage, from.Name, from.Name)
	case node.State == fsm.NodeGone:
		return fmt.Errorf("%w: start node %q with an empty data directory to have it join again", transport.ErrRemoved,
			from.Name)
	}
	return nil
}

// recheckPeers closes the connections of nodes that were removed or replaced, and those to earlier starts of a node.
func (n *Node) recheckPeers() {
	for n.nodesChanged.Wait(n.ctx) {
		n.mux.Recheck()
		n.client.CloseEnded(inside.Key{}, func(peer transport.Caller) bool {
			node, known := n.State().Node(peer.Name)
			return known && node.Storage == peer.Storage && node.Incarnation > peer.Incarnation
		})
	}
}

// observeNodes wakes recheckPeers and recordLevel without waiting for them.
func (n *Node) observeNodes(c fsm.Change) {
	if c.Nodes {
		n.nodesChanged.Send()
		n.levelChanged.Send()
	}
}

// AdmitToAdmin decides whether another node may use this node's admin port with its certificate. It checks only the
// name, because the admin protocol does not identify the caller's data directory.
func (n *Node) AdmitToAdmin(name vtop.NodeName) error {
	node, known := n.State().Node(name)
	switch {
	case name == n.cfg.Name:
		return nil
	case !known:
		return fmt.Errorf("node %q is not registered in this cluster", name)
	case node.State == fsm.NodeGone:
		return fmt.Errorf("node %q was removed from the cluster", name)
	}
	return nil
}

// allowTransfer enforces the allowlist for segment transfers. It is called only for registered nodes.
func (n *Node) allowTransfer(from transport.Caller) error {
	if !n.joined.Load() || !n.meta.CaughtUp() {
		return fmt.Errorf("%w: node %q has not loaded the list of registered nodes yet", vtop.ErrNotReady, n.cfg.Name)
	}
	if only := n.cfg.TransferAllow; len(only) > 0 && !slices.Contains(only, from.Name) {
		return fmt.Errorf("--transfer-allow lists only %v: add the node to it", only)
	}
	return nil
}

// noteRemoval records and logs the first error that reports that this node was removed.
func (n *Node) noteRemoval(err error) {
	if errors.Is(err, transport.ErrRemoved) && n.removal.CompareAndSwap(nil, &err) {
		n.log.Error("this node was removed from the cluster", "error", err)
	}
}
