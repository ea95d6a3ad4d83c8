package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

func (n *Node) peerAddress(node vtop.NodeName) (string, bool) {
	a, ok := n.meta.NodeAddress(node)
	return a.Peer, ok && a.Peer != ""
}

// target looks up a node's peer address.
func (n *Node) target(node vtop.NodeName) (transport.Target, error) {
	addr, ok := n.peerAddress(node)
	if !ok {
		return transport.Target{}, fmt.Errorf("%w: the address of node %q is unknown", vtop.ErrNotReady, node)
	}
	return transport.Target{Name: node, Addr: addr}, nil
}

// peers calls other nodes by name.
func (n *Node) peers() transport.Nodes {
	return transport.Nodes{Client: n.client, Target: n.target}
}

// dialHeartbeat opens a heartbeat stream. The refusal of a voter is how a node learns that it was removed.
func (n *Node) dialHeartbeat(ctx context.Context, to transport.Target) (*transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	stream, err := n.client.DialStream(ctx, to, transport.Heartbeat)
	n.noteRemoval(err)
	return stream, err
}
