package sim

import (
	"context"
	"errors"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// peers connects a process to other nodes. Streams use package transport over simulated connections. Calls bypass
// HTTP.
type peers struct{ p *process }

var _ replica.Network = peers{}

// Dial implements replica.Network.
func (w peers) Dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error) {
	return w.p.dialer.DialStream(ctx, transport.Target{Name: to, Addr: string(to)}, transport.Replication)
}

// Invoke implements transport.Peers. The messages are copied, as on a network.
func (w peers) Invoke(ctx context.Context, to vtop.NodeName, m *transport.Method, req any) (any, error) {
	from := transport.Caller{Self: w.p.self(), Addr: w.p.name()}
	return exchange(ctx, w.p, to, func(ctx context.Context, q *process) (any, error) {
		req := proto.Clone(req.(proto.Message))
		resp, err := q.mux.Answer(ctx, from, m, req)
		if err != nil {
			return nil, err
		}
		if fence, ok := req.(*peerpb.FenceRequest); ok && !q.dead.Load() {
			q.host.world.oracle.promised(q, fence, resp.(*peerpb.FenceResponse))
		}
		return proto.Clone(resp.(proto.Message)), nil
	})
}

// FetchRange implements transport.Peers. To expose missing verification, it often corrupts a byte: few runs fetch any.
func (w peers) FetchRange(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, off int64,
	buf []byte) (transport.Fetched, error) {
	none := transport.Fetched{Pressure: transport.PressureUnknown}
	got, err := exchange(ctx, w.p, to, func(ctx context.Context, q *process) ([]byte, error) {
		return w.open(ctx, q, seg, off, len(buf), (*replica.Source).OpenSegment)
	})
	if err != nil {
		return none, err
	}
	if len(got) > 0 && w.p.host.world.net.Chance(string(to), w.p.name(), 0.3) {
		got[len(got)/2] ^= 0x40
	}
	return transport.Fetched{Bytes: copy(buf, got), Size: seg.Size, Pressure: 0}, nil
}

// FetchManifest implements transport.Peers.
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
	s, err := open(q.engine().Source, ctx, transport.Caller{Self: w.p.self(), Addr: w.p.name()}, seg)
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
