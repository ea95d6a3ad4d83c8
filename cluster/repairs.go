package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// This file holds the operator requests for restoring a replica, a node or a range. Each one either proposes a
// command or queries another node. The Raft leader, the ranges' leaders and the destination nodes do the resulting
// work.

// targetChunk limits the ranges per command, so that Raft entries stay small and other proposals are not held up.
const targetChunk = 1000

// SetTargets sets the nodes that should hold each range, and waits until the change is applied locally. It returns
// one item per range, with the reason if that range was rejected. After an error, it returns the items completed so
// far.
func (n *Node) SetTargets(ctx context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error) {
	var out []fsm.Item
	for chunk := range slices.Chunk(targets, targetChunk) {
		res, err := n.Propose(ctx, &fsm.SetTargets{Items: chunk, At: time.Now().UnixMilli()})
		if err != nil {
			return out, err
		}
		out = append(out, res.Items...)
	}
	return out, nil
}

// AlterClientQuotas changes the quotas of client ids. Each returned item reports whether its change was accepted.
func (n *Node) AlterClientQuotas(ctx context.Context, changes []fsm.QuotaChange) ([]fsm.Item, error) {
	res, err := n.Propose(ctx, &fsm.AlterClientQuotas{Items: changes})
	return res.Items, err
}

// SealTail asks a range's leader to close its tail, and waits until the segment is committed and in the catalogue.
// Epoch 0 means the current epoch. It returns the errors of transport.SealTail, and vtop.ErrNotLeader if the
// range has no leader.
func (n *Node) SealTail(ctx context.Context, r vtop.Range,
	epoch vtop.Epoch) (leader vtop.NodeName, at vtop.Epoch, _ *peerpb.SealTailResponse, _ error) {
	rg, ok := n.State().Range(r)
	if !ok {
		return "", 0, nil, fmt.Errorf("range %s: %w", r, vtop.ErrUnknownRange)
	}
	if rg.Lease.Holder == "" {
		return "", 0, nil, fmt.Errorf("%w: the range currently has no leader", vtop.ErrNotLeader)
	}
	if epoch == 0 {
		epoch = rg.Lease.Epoch
	}
	resp, err := transport.SealTail.Call(ctx, n.port.nodes(), rg.Lease.Holder,
		&peerpb.SealTailRequest{Range: transport.RangeTo(r), Epoch: int32(epoch)})
	return rg.Lease.Holder, epoch, resp, err
}

// LogEnd asks a node for the durable end of its replica, and the last epoch in it. It changes nothing.
func (n *Node) LogEnd(ctx context.Context, node vtop.NodeName, r vtop.Range,
	id vtop.ReplicaID) (end vtop.Offset, last vtop.Epoch, err error) {
	ends, err := n.logEnds(ctx, node, []controller.Ask{{Range: r, Replica: id}})
	if err != nil {
		return 0, 0, err
	}
	if len(ends) != 1 {
		return 0, 0, errors.New("the replica did not report its position")
	}
	return ends[0].End, ends[0].LastEpoch, nil
}

// HealAfter returns how long a node may be down before its replicas are rebuilt elsewhere.
func (n *Node) HealAfter() time.Duration { return n.cfg.HealAfter }

// Healing reports what the controller is doing about missing replicas. It is only meaningful on the Raft leader.
func (n *Node) Healing() controller.Healing { return n.control.Healing() }
