package cluster

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/share/leader"
	"github.com/vtop-log/vtop/internal/service/share/letter"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Shares returns the node's part in share groups as the leader of ranges.
func (n *Node) Shares(inside.Key) *leader.Service { return n.shares }

func (n *Node) startShares() {
	n.shares = leader.Start(leader.Config{Self: n.cfg.Name, State: n.machine.State, Propose: n.proposeInTurn,
		Gate: n.gate, Ranges: n.engine, Append: n.appendLetters, Now: n.Now, Log: n.log.Named("share"),
		Assigned: func(m *fsm.GroupMember) []vtop.Range { return group.AssignedRanges(inside.Key{}, m) }})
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
	if err := letter.Accepts(t); err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	b, err := parseForwarded(req.GetBatch())
	if err != nil {
		return nil, err
	}
	return &peerpb.AppendLettersResponse{}, n.appendAsLeader(ctx, r, b)
}
