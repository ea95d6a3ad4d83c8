package sim

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/repair"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// peers connects a process to other nodes. Streams use package transport over simulated connections. Calls bypass
// HTTP.
type peers struct{ p *process }

var _ replica.Network = peers{}
var _ repair.Peers = peers{}

// Dial implements replica.Network.
func (w peers) Dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error) {
	return w.p.dialer.DialStream(ctx, transport.Target{Name: to, Addr: string(to)}, transport.Replication)
}

func (p *process) replicas() (*replica.Engine, error) {
	if e := p.engine.Load(); e != nil {
		return e, nil
	}
	return nil, fmt.Errorf("%w: node %q has not joined yet", vtop.ErrNotReady, p.host.name)
}

// on calls one method of the engine of another node.
func on[Q, A any](method func(*replica.Engine, context.Context, transport.Caller, Q) (A,
	error)) func(context.Context, *process, transport.Caller, Q) (A, error) {
	return func(ctx context.Context, q *process, from transport.Caller, req Q) (A, error) {
		e, err := q.replicas()
		if err != nil {
			var none A
			return none, err
		}
		return method(e, ctx, from, req)
	}
}

// onSource calls one method of the repair source of another node.
func onSource[Q, A any](method func(*replica.Source, context.Context, transport.Caller, Q) (A,
	error)) func(context.Context, *process, transport.Caller, Q) (A, error) {
	return on(func(e *replica.Engine, ctx context.Context, from transport.Caller, req Q) (A, error) {
		return method(e.Source, ctx, from, req)
	})
}

// Fence implements replica.Network.
func (w peers) Fence(ctx context.Context, to vtop.NodeName,
	req *peerpb.FenceRequest) (*peerpb.FenceResponse, error) {
	return call(ctx, w.p, to, req,
		func(ctx context.Context, q *process, from transport.Caller, req *peerpb.FenceRequest) (*peerpb.FenceResponse,
			error) {
			resp, err := on((*replica.Engine).Fence)(ctx, q, from, req)
			if err == nil && !q.dead.Load() {
				q.host.world.oracle.promised(q, req, resp)
			}
			return resp, err
		})
}

// ReadLog implements replica.Network.
func (w peers) ReadLog(ctx context.Context, to vtop.NodeName,
	req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error) {
	return call(ctx, w.p, to, req, on((*replica.Engine).ReadLog))
}

// PrepareCompaction implements replica.Network.
func (w peers) PrepareCompaction(ctx context.Context, to vtop.NodeName,
	req *peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error) {
	return call(ctx, w.p, to, req, on((*replica.Engine).PrepareCompaction))
}

// LogEnds implements replica.Network.
func (w peers) LogEnds(ctx context.Context, to vtop.NodeName,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	return call(ctx, w.p, to, req, on((*replica.Engine).LogEnds))
}

// Watermarks implements replica.Network.
func (w peers) Watermarks(ctx context.Context, to vtop.NodeName,
	req *peerpb.WatermarksRequest) (*peerpb.WatermarksResponse, error) {
	return call(ctx, w.p, to, req, on((*replica.Engine).Watermarks))
}

// SealTail implements repair.Peers.
func (w peers) SealTail(ctx context.Context, to vtop.NodeName,
	req *peerpb.SealTailRequest) (*peerpb.SealTailResponse, error) {
	return call(ctx, w.p, to, req, onSource((*replica.Source).SealTail))
}

// ListSealed implements repair.Peers.
func (w peers) ListSealed(ctx context.Context, to vtop.NodeName,
	req *peerpb.ListSealedRequest) (*peerpb.ListSealedResponse, error) {
	return call(ctx, w.p, to, req, onSource((*replica.Source).ListSealed))
}

// ReportDamage implements repair.Peers.
func (w peers) ReportDamage(ctx context.Context, to vtop.NodeName,
	req *peerpb.ReportDamageRequest) (*peerpb.ReportDamageResponse, error) {
	return call(ctx, w.p, to, req, onSource((*replica.Source).ReportDamage))
}

// FetchRange implements repair.Peers. It sometimes corrupts a byte, to expose missing verification.
func (w peers) FetchRange(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, off int64,
	buf []byte) (transport.Fetched, error) {
	none := transport.Fetched{Pressure: transport.PressureUnknown}
	got, err := exchange(ctx, w.p, to, func(ctx context.Context, q *process) ([]byte, error) {
		return w.open(ctx, q, seg, off, len(buf), (*replica.Source).OpenSegment)
	})
	if err != nil {
		return none, err
	}
	if len(got) > 0 && w.p.host.world.net.Chance(string(to), w.p.name(), 0.1) {
		got[len(got)/2] ^= 0x40
	}
	return transport.Fetched{Bytes: copy(buf, got), Size: seg.Size, Pressure: 0}, nil
}

// FetchManifest implements repair.Peers.
func (w peers) FetchManifest(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef,
	limit int) ([]byte, error) {
	return exchange(ctx, w.p, to, func(ctx context.Context, q *process) ([]byte, error) {
		return w.open(ctx, q, seg, 0, limit, (*replica.Source).OpenManifest)
	})
}

type opener func(*replica.Source, context.Context, transport.Caller, transport.SegmentRef) (*transport.SegmentBytes,
	error)

// open reads at most n bytes of what another process opens.
func (w peers) open(ctx context.Context, q *process, seg transport.SegmentRef, off int64, n int,
	open opener) ([]byte, error) {
	e, err := q.replicas()
	if err != nil {
		return nil, err
	}
	s, err := open(e.Source, ctx, transport.Caller{Self: w.p.self(), Addr: w.p.name()}, seg)
	if err != nil {
		return nil, err
	}
	if s.Release != nil {
		defer s.Release()
	}
	out := make([]byte, min(int64(n), max(0, s.Size-off)))
	if _, err := s.Bytes.ReadAt(out, off); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return out, nil
}

// logEnds queries the log ends that the controller needs before it grants a lease.
func (p *process) logEnds(ctx context.Context, node vtop.NodeName, asks []controller.Ask) ([]controller.LogEnd, error) {
	req := &peerpb.LogEndsRequest{}
	for _, a := range asks {
		req.Items = append(req.Items, &peerpb.LogEndsItem{Range: transport.RangeTo(a.Range), ReplicaId: uint64(a.Replica)})
	}
	resp, err := peers{p}.LogEnds(ctx, node, req)
	if err != nil {
		return nil, err
	}
	if len(resp.GetResults()) != len(asks) {
		return nil, errors.New("log ends: the number of results differs from the number of requests")
	}
	var out []controller.LogEnd
	for i, r := range resp.GetResults() {
		if r.GetCode() != peerpb.Code_CODE_UNSPECIFIED {
			continue
		}
		out = append(out, controller.LogEnd{
			Range: asks[i].Range, End: vtop.Offset(r.GetDurableEnd()), LastEpoch: vtop.Epoch(r.GetLastEpoch()),
			Promised: vtop.Epoch(r.GetPromised()), Damaged: r.GetState() == replica.StateDamaged,
		})
	}
	return out, nil
}
