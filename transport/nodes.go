package transport

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Nodes calls other nodes by name. It looks up the address for each call, because a node may restart with another one.
type Nodes struct {
	Client *Client
	Dialer *Dialer
	// Target returns the current address of a node.
	Target func(vtop.NodeName) (Target, error)
}

// byName looks up a node and calls method with its address.
func byName[Q, A any](ctx context.Context, n Nodes, to vtop.NodeName, req Q,
	method func(context.Context, Target, Q) (A, error)) (none A, err error) {
	target, err := n.Target(to)
	if err != nil {
		return none, err
	}
	return method(ctx, target, req)
}

// Dial opens a replication stream.
func (n Nodes) Dial(ctx context.Context, to vtop.NodeName) (*Stream, error) {
	return byName(ctx, n, to, Replication, n.Dialer.DialStream)
}

// Fence is Client.Fence by node name.
func (n Nodes) Fence(ctx context.Context, to vtop.NodeName,
	req *peerpb.FenceRequest) (*peerpb.FenceResponse, error) {
	return byName(ctx, n, to, req, n.Client.Fence)
}

// ReadLog is Client.ReadLog by node name.
func (n Nodes) ReadLog(ctx context.Context, to vtop.NodeName,
	req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error) {
	return byName(ctx, n, to, req, n.Client.ReadLog)
}

// PrepareCompaction is Client.PrepareCompaction by node name.
func (n Nodes) PrepareCompaction(ctx context.Context, to vtop.NodeName,
	req *peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error) {
	return byName(ctx, n, to, req, n.Client.PrepareCompaction)
}

// LogEnds is Client.LogEnds by node name.
func (n Nodes) LogEnds(ctx context.Context, to vtop.NodeName,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	return byName(ctx, n, to, req, n.Client.LogEnds)
}

// Watermarks is Client.Watermarks by node name.
func (n Nodes) Watermarks(ctx context.Context, to vtop.NodeName,
	req *peerpb.WatermarksRequest) (*peerpb.WatermarksResponse, error) {
	return byName(ctx, n, to, req, n.Client.Watermarks)
}

// SealTail is Client.SealTail by node name.
func (n Nodes) SealTail(ctx context.Context, to vtop.NodeName,
	req *peerpb.SealTailRequest) (*peerpb.SealTailResponse, error) {
	return byName(ctx, n, to, req, n.Client.SealTail)
}

// ListSealed is Client.ListSealed by node name.
func (n Nodes) ListSealed(ctx context.Context, to vtop.NodeName,
	req *peerpb.ListSealedRequest) (*peerpb.ListSealedResponse, error) {
	return byName(ctx, n, to, req, n.Client.ListSealed)
}

// ReportDamage is Client.ReportDamage by node name.
func (n Nodes) ReportDamage(ctx context.Context, to vtop.NodeName,
	req *peerpb.ReportDamageRequest) (*peerpb.ReportDamageResponse, error) {
	return byName(ctx, n, to, req, n.Client.ReportDamage)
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
