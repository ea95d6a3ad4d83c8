package repair

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// peers is a fake of the other nodes, backed by the leader's real store.
type peers struct {
	w *world

	mu sync.Mutex
	// Nodes in dead do not answer, those in corrupt send wrong bytes, and those in refusing return an error.
	dead, corrupt map[vtop.NodeName]bool
	fails         map[vtop.NodeName]error
	// before is called for each request for data. It may block, and its error fails the request.
	before func(ctx context.Context, node vtop.NodeName, seg transport.SegmentRef, chunk int64) error
	// sealFails holds the errors for the next seal requests. While noLearner is set, the leader adds no learner.
	sealFails []error
	noLearner bool
	afterSeal func()

	fetched  map[vtop.NodeName]int64
	chunks   map[vtop.Offset]int
	reports  []*peerpb.ReportDamageRequest
	seals    int
	resumed  int // requests that began within a chunk
	using    map[*byte]bool
	buffers  map[*byte]bool
	mostUsed int
	pressure int
}

func newPeers(w *world) *peers {
	return &peers{
		w: w, dead: map[vtop.NodeName]bool{}, corrupt: map[vtop.NodeName]bool{}, fails: map[vtop.NodeName]error{},
		fetched: map[vtop.NodeName]int64{}, chunks: map[vtop.Offset]int{}, using: map[*byte]bool{},
		buffers: map[*byte]bool{},
	}
}

func (p *peers) with(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
}

func (p *peers) alive(node vtop.NodeName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.dead[node]
}

func pop(errs *[]error) error {
	if len(*errs) == 0 {
		return nil
	}
	err := (*errs)[0]
	*errs = (*errs)[1:]
	return err
}

// leads checks the lease and the epoch, as a real leader does.
func (p *peers) leads(node vtop.NodeName, epoch int32) error {
	rg, found := p.w.machine.State().Range(p.w.rng)
	if !found {
		return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, p.w.rng)
	}
	lease := rg.Lease
	if !p.alive(node) {
		return fmt.Errorf("%w: node %q", transport.ErrUnreachable, node)
	}
	if lease.Holder != node || lease.Epoch != vtop.Epoch(epoch) {
		return &vtop.FencedError{Range: p.w.rng, Claimed: vtop.Epoch(epoch), Applied: lease, Reason: "lease moved"}
	}
	return nil
}

// Invoke implements transport.Peers.
func (p *peers) Invoke(ctx context.Context, to vtop.NodeName, _ *transport.Method, req any) (any, error) {
	switch req := req.(type) {
	case *peerpb.SealTailRequest:
		return p.SealTail(ctx, to, req)
	case *peerpb.ListSealedRequest:
		return p.ListSealed(ctx, to, req)
	case *peerpb.ReportDamageRequest:
		return p.ReportDamage(ctx, to, req)
	}
	return nil, transport.ErrUnimplemented
}

func (p *peers) SealTail(_ context.Context, to vtop.NodeName,
	req *peerpb.SealTailRequest) (*peerpb.SealTailResponse, error) {
	if err := p.leads(to, req.GetEpoch()); err != nil {
		return nil, err
	}
	p.mu.Lock()
	err := pop(&p.sealFails)
	p.seals++
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	records := p.w.seal()
	snap, err := p.snapshot(to)
	if err != nil {
		return nil, err
	}
	if p.afterSeal != nil {
		p.afterSeal()
	}
	return &peerpb.SealTailResponse{SealedEnd: snap.GetSealedEnd(), RecordsSealed: records, Snapshot: snap}, nil
}

func (p *peers) ListSealed(ctx context.Context, to vtop.NodeName,
	req *peerpb.ListSealedRequest) (*peerpb.ListSealedResponse, error) {
	if r, err := transport.RangeFrom(req.GetRange()); err != nil || r != p.w.rng {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if err := p.leads(to, req.GetEpoch()); err != nil {
		return nil, err
	}
	snap, err := p.snapshot(to)
	return &peerpb.ListSealedResponse{Snapshot: snap}, err
}

func (p *peers) snapshot(node vtop.NodeName) (*peerpb.Snapshot, error) {
	rg := p.w.state()
	segments, base, producers, err := p.w.leader.Sealed()
	if err != nil {
		return nil, err
	}
	start := max(rg.LogStart, base)
	snap := &transport.Snapshot{
		Epoch: rg.Lease.Epoch, Replica: p.w.replicaOf(node), LogStart: start, SealedEnd: start,
		HighWatermark: rg.Floor, LogEnd: p.w.leader.End(), ConfigVersion: rg.ConfigVersion, Producers: producers,
	}
	for _, seg := range segments {
		snap.Segments = append(snap.Segments,
			transport.SealedSegment{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root, SealEpoch: 1})
		snap.SealedEnd = seg.End
	}
	return transport.SnapshotTo(snap), nil
}

func (p *peers) ReportDamage(_ context.Context, _ vtop.NodeName,
	req *peerpb.ReportDamageRequest) (*peerpb.ReportDamageResponse, error) {
	p.with(func() { p.reports = append(p.reports, req) })
	return &peerpb.ReportDamageResponse{Verdict: peerpb.DamageVerdict_DAMAGE_VERDICT_PENDING}, nil
}

func (p *peers) refuses(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, chunk int64) error {
	p.mu.Lock()
	err := p.fails[to]
	if p.dead[to] {
		err = fmt.Errorf("%w: node %q", transport.ErrUnreachable, to)
	}
	before := p.before
	p.mu.Unlock()
	if err == nil && before != nil {
		err = before(ctx, to, seg, chunk)
	}
	rg, found := p.w.machine.State().Range(p.w.rng)
	if !found {
		return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, p.w.rng)
	}
	if lease := rg.Lease; err == nil && seg.Epoch != 0 && seg.Epoch != lease.Epoch {
		err = &vtop.FencedError{Range: p.w.rng, Claimed: seg.Epoch, Applied: lease, Reason: "lease moved"}
	}
	return err
}

// wire gives an error of the store the sentinel that it has on the wire.
func wire(err error) error {
	for from, to := range map[error]error{
		storage.ErrNoSegment: transport.ErrNoSegment, storage.ErrWrongRoot: transport.ErrWrongRoot,
	} {
		if errors.Is(err, from) {
			err = fmt.Errorf("%w: %w", to, err)
		}
	}
	return err
}

// FetchRange implements Peers.
func (p *peers) FetchRange(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, off int64,
	buf []byte) (transport.Fetched, error) {
	p.with(func() {
		p.using[&buf[:1][0]], p.buffers[&buf[:1][0]] = true, true
		p.mostUsed = max(p.mostUsed, len(p.using))
		if off%chunkSize != 0 {
			p.resumed++
		}
	})
	defer p.with(func() { delete(p.using, &buf[:1][0]) })
	out := transport.Fetched{Pressure: transport.PressureUnknown}
	if err := p.refuses(ctx, to, seg, off/chunkSize); err != nil {
		if cut := (*cutError)(nil); errors.As(err, &cut) {
			out.Bytes = cut.after
			_ = p.read(seg, off, buf[:cut.after])
		}
		return out, err
	}
	if err := p.read(seg, off, buf); err != nil {
		return out, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.corrupt[to] {
		buf[len(buf)/2] ^= 1
	}
	p.fetched[to] += int64(len(buf))
	p.chunks[seg.Base]++
	out.Bytes, out.Size, out.Pressure = len(buf), seg.Size, p.pressure
	return out, nil
}

func (p *peers) read(seg transport.SegmentRef, off int64, buf []byte) error {
	r, err := p.w.source.OpenSealed(seg.Range, seg.Base, seg.Root)
	if err != nil {
		return wire(err)
	}
	defer r.Close()
	_, err = r.ReadAt(buf, off)
	return wire(err)
}

// cutError is a connection that breaks after some bytes.
type cutError struct{ after int }

func (e *cutError) Error() string        { return "the connection broke" }
func (e *cutError) Is(target error) bool { return target == transport.ErrCut }

// FetchManifest implements Peers.
func (p *peers) FetchManifest(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef,
	limit int) ([]byte, error) {
	if err := p.refuses(ctx, to, seg, -1); err != nil {
		return nil, err
	}
	out, err := p.w.source.ReadManifest(seg.Range, seg.Base, seg.Root)
	if len(out) > limit {
		return nil, fmt.Errorf("%w: manifest of %d bytes", transport.ErrInvalid, len(out))
	}
	return out, wire(err)
}
