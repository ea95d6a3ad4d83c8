package queues

import (
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/forward"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Peers has the calls that a Service makes to other nodes, and answers theirs.
type Peers struct {
	forward.Appender
	Ranges  Ranges
	Network transport.Nodes
}

// Serve adds the handlers to the peer port.
func (p Peers) Serve(mux *transport.Mux) {
	transport.AppendLetters.Handle(mux, p.handleAppendLetters)
	transport.FindStarts.Handle(mux, p.handleFindStarts)
}

// FindStarts asks the leader of some ranges where a new group begins. After an error, it returns the answers so far.
func (p Peers) FindStarts(ctx context.Context, node vtop.NodeName, ranges []vtop.Range,
	rule StartRule) (starts []vtop.Offset, _ error) {
	const perCall = 1000
	if node == p.Self {
		return rule.Find(ctx, p.Ranges, ranges), nil
	}
	for some := range slices.Chunk(ranges, perCall) {
		req := &peerpb.FindStartsRequest{Committed: rule.Committed, Since: rule.Since}
		for _, r := range some {
			req.Ranges = append(req.Ranges, transport.RangeTo(r))
		}
		resp, err := transport.FindStarts.Call(ctx, p.Network, node, req)
		if err != nil {
			return starts, err
		}
		if len(resp.GetOffsets()) != len(some) {
			return starts, fmt.Errorf("%w: got %s for %s", transport.ErrInvalid,
				phrase.Counted(len(resp.GetOffsets()), "start"), phrase.Counted(len(some), "range"))
		}
		for _, offset := range resp.GetOffsets() {
			starts = append(starts, vtop.Offset(offset))
		}
	}
	return starts, nil
}

func (p Peers) handleFindStarts(ctx context.Context, _ transport.Caller,
	req *peerpb.FindStartsRequest) (*peerpb.FindStartsResponse, error) {
	ranges := make([]vtop.Range, len(req.GetRanges()))
	for i, r := range req.GetRanges() {
		var err error
		if ranges[i], err = transport.RangeFrom(r); err != nil {
			return nil, err
		}
	}
	resp, rule := &peerpb.FindStartsResponse{}, StartRule{Committed: req.GetCommitted(), Since: req.GetSince()}
	for _, start := range rule.Find(ctx, p.Ranges, ranges) {
		resp.Offsets = append(resp.Offsets, int64(start))
	}
	return resp, nil
}

// AppendLetters implements Config.Append.
func (p Peers) AppendLetters(ctx context.Context, r vtop.Range, b batch.Batch) error {
	return p.ThroughLeader(ctx, r, b, p.forwardLetters)
}

// forwardLetters is the forward.Func of the topics for dead letters.
func (p Peers) forwardLetters(ctx context.Context, to vtop.NodeName, r vtop.Range, b batch.Batch) error {
	req := &peerpb.AppendLettersRequest{Range: transport.RangeTo(r), Batch: b}
	_, err := transport.AppendLetters.Call(ctx, p.Network, to, req)
	return err
}

func (p Peers) handleAppendLetters(ctx context.Context, _ transport.Caller,
	req *peerpb.AppendLettersRequest) (*peerpb.AppendLettersResponse, error) {
	r, err := transport.RangeFrom(req.GetRange())
	if err != nil {
		return nil, err
	}
	t, ok := p.State().Topic(r.Topic)
	if !ok {
		return nil, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	}
	if err := AcceptsLetters(t); err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	b, err := forward.Parse(req.GetBatch())
	if err != nil {
		return nil, err
	}
	return &peerpb.AppendLettersResponse{}, p.AsLeader(ctx, r, b)
}
