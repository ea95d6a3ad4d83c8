package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Shares returns the node's part in share groups as the leader of ranges.
func (n nodeInside) Shares() *queues.Service { return n.node.shares }

func (n *Node) startShares() {
	n.shares = queues.Start(queues.Config{Self: n.cfg.Name, State: n.machine.State, Propose: n.proposeInTurn,
		Gate: n.gate, Ranges: n.engine, Append: n.appendLetters, Now: n.Now, Log: n.log.Named("share"),
		FindStarts: n.findStarts,
		Assigned:   func(m *fsm.GroupMember) []vtop.Range { return group.AssignedRanges(inside.Key{}, m) }})
}

// findStarts asks the leader of some ranges where a new group begins. After an error, it returns the answers so far.
func (n *Node) findStarts(ctx context.Context, node vtop.NodeName, ranges []vtop.Range,
	rule queues.StartRule) (starts []vtop.Offset, _ error) {
	const perCall = 1000
	if node == n.cfg.Name {
		return rule.Find(ctx, n.engine, ranges), nil
	}
	for some := range slices.Chunk(ranges, perCall) {
		req := &peerpb.FindStartsRequest{Committed: rule.Committed, Since: rule.Since}
		for _, r := range some {
			req.Ranges = append(req.Ranges, transport.RangeTo(r))
		}
		resp, err := transport.FindStarts.Call(ctx, n.peers(), node, req)
		if err != nil {
			return starts, err
		}
		if len(resp.GetOffsets()) != len(some) {
			return starts, fmt.Errorf("%w: got %d starts for %d ranges", transport.ErrInvalid, len(resp.GetOffsets()), len(some))
		}
		for _, offset := range resp.GetOffsets() {
			starts = append(starts, vtop.Offset(offset))
		}
	}
	return starts, nil
}

func (n *Node) handleFindStarts(ctx context.Context, _ transport.Caller,
	req *peerpb.FindStartsRequest) (*peerpb.FindStartsResponse, error) {
	ranges := make([]vtop.Range, len(req.GetRanges()))
	for i, r := range req.GetRanges() {
		var err error
		if ranges[i], err = transport.RangeFrom(r); err != nil {
			return nil, err
		}
	}
	resp, rule := &peerpb.FindStartsResponse{}, queues.StartRule{Committed: req.GetCommitted(), Since: req.GetSince()}
	for _, start := range rule.Find(ctx, n.engine, ranges) {
		resp.Offsets = append(resp.Offsets, int64(start))
	}
	return resp, nil
}

func (n *Node) appendLetters(ctx context.Context, r vtop.Range, b batch.Batch) error {
	return n.appendThroughLeader(ctx, r, b, n.forwardLetters)
}

// forwardLetters is the forwardFunc of the topics for dead letters.
func (n *Node) forwardLetters(ctx context.Context, to vtop.NodeName, r vtop.Range, b batch.Batch) error {
	req := &peerpb.AppendLettersRequest{Range: transport.RangeTo(r), Batch: b}
	_, err := transport.AppendLetters.Call(ctx, n.peers(), to, req)
	return err
}

func (n *Node) handleAppendLetters(ctx context.Context, _ transport.Caller,
	req *peerpb.AppendLettersRequest) (*peerpb.AppendLettersResponse, error) {
	r, err := transport.RangeFrom(req.GetRange())
	if err != nil {
		return nil, err
	}
	t, ok := n.State().Topic(r.Topic)
	if !ok {
		return nil, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	}
	if err := queues.AcceptsLetters(t); err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	b, err := parseForwarded(req.GetBatch())
	if err != nil {
		return nil, err
	}
	return &peerpb.AppendLettersResponse{}, n.appendAsLeader(ctx, r, b)
}
