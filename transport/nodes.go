package transport

import (
	"context"

	"github.com/vtop-log/vtop"
)

// Nodes calls other nodes by name. It looks up the address for each call, because a node may restart with another one.
type Nodes struct {
	Client *Client
	// Target returns the current address of a node.
	Target func(vtop.NodeName) (Target, error)
}

// Dial opens a replication stream.
func (n Nodes) Dial(ctx context.Context, to vtop.NodeName) (*Stream, error) {
	target, err := n.Target(to)
	if err != nil {
		return nil, err
	}
	return n.Client.DialStream(ctx, target, Replication)
}

// Invoke is Client.InvokeAt by node name.
func (n Nodes) Invoke(ctx context.Context, to vtop.NodeName, m *Method, req any) (any, error) {
	target, err := n.Target(to)
	if err != nil {
		return nil, err
	}
	return n.Client.InvokeAt(ctx, target, m, req)
}

// FetchRange is Client.FetchRange by node name.
func (n Nodes) FetchRange(ctx context.Context, to vtop.NodeName, seg SegmentRef, off int64,
	buf []byte) (Fetched, error) {
	target, err := n.Target(to)
	if err != nil {
		return Fetched{Pressure: PressureUnknown}, err
	}
	return n.Client.FetchRange(ctx, target, seg, off, buf)
}

// FetchManifest is Client.FetchManifest by node name.
func (n Nodes) FetchManifest(ctx context.Context, to vtop.NodeName, seg SegmentRef,
	limit int) ([]byte, error) {
	target, err := n.Target(to)
	if err != nil {
		return nil, err
	}
	return n.Client.FetchManifest(ctx, target, seg, limit)
}
