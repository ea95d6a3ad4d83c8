package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func (p *peerPort) address(node vtop.NodeName) (string, bool) {
	a, ok := p.meta.NodeAddress(node)
	return a.Peer, ok && a.Peer != ""
}

// target looks up a node's peer address.
func (p *peerPort) target(node vtop.NodeName) (transport.Target, error) {
	addr, ok := p.address(node)
	if !ok {
		return transport.Target{}, fmt.Errorf("%w: the address of node %q is unknown", vtop.ErrNotReady, node)
	}
	return transport.Target{Name: node, Addr: addr}, nil
}

// nodes calls other nodes by name.
func (p *peerPort) nodes() transport.Nodes {
	return transport.Nodes{Client: p.client, Target: p.target}
}

// dialHeartbeat opens a heartbeat stream. The refusal of a voter is how a node learns that it was removed.
func (p *peerPort) dialHeartbeat(ctx context.Context, to transport.Target) (*transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	stream, err := p.client.DialStream(ctx, to, transport.Heartbeat)
	p.noteRemoval(err)
	return stream, err
}

// noteRemoval records and logs the first error that reports that this node was removed.
func (p *peerPort) noteRemoval(err error) {
	if errors.Is(err, transport.ErrRemoved) && p.removal.CompareAndSwap(nil, &err) {
		p.cfg.Log.Error("this node was removed from the cluster", "error", err)
	}
}

func (p *peerPort) hasRaftLeader(ctx context.Context, voter transport.Target) (bool, error) {
	resp, err := transport.Identify.CallAt(ctx, p.client, voter, &peerpb.IdentifyRequest{})
	return resp.GetLeaderContact() && resp.GetLeader() != nil, err
}
