package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// TransferLease asks the Raft leader to move a lease to a voter. It works on any node. It returns the new epoch once
// the grant is applied, without waiting for the new holder to start serving.
func (n *Node) TransferLease(ctx context.Context, r vtop.Range, to vtop.NodeName) (vtop.Epoch, error) {
	if n.meta.IsLeader() {
		return n.control.Transfer(ctx, r, to, 0)
	}
	leader, ok := n.meta.LeaderName()
	if !ok {
		return 0, fmt.Errorf("%w: no Raft leader is known", vtop.ErrNotReady)
	}
	resp, err := transport.TransferLease.Call(ctx, n.port.nodes(), leader,
		&peerpb.TransferLeaseRequest{Range: transport.RangeTo(r), To: string(to)})
	if err != nil {
		return 0, err
	}
	return vtop.Epoch(resp.GetEpoch()), nil
}

// handleTransferLease answers an operator's request that another node forwards to the Raft leader.
func (n *Node) handleTransferLease(ctx context.Context, _ transport.Caller,
	req *peerpb.TransferLeaseRequest) (*peerpb.TransferLeaseResponse, error) {
	r, err := transport.RangeFrom(req.GetRange())
	if err != nil {
		return nil, err
	}
	if !n.meta.IsLeader() {
		return nil, transport.NotRaftLeader(n.cfg.Name, nil)
	}
	epoch, err := n.control.Transfer(ctx, r, vtop.NodeName(req.GetTo()), vtop.Epoch(req.GetExpectedEpoch()))
	var refused *controller.TransferError
	if errors.As(err, &refused) {
		return nil, transport.ErrorOf(peerpb.Code_CODE_INVALID, err.Error())
	}
	if err != nil {
		return nil, err
	}
	return &peerpb.TransferLeaseResponse{Holder: req.GetTo(), Epoch: int32(epoch)}, nil
}

// Stuck returns the reason why each leaderless range has no leader. Only the Raft leader knows this.
func (n *Node) Stuck() map[vtop.Range]string { return n.control.Stuck() }

// LeaseTime returns how long a leader may keep serving without the metadata quorum.
func (n *Node) LeaseTime() time.Duration { return n.cfg.LeaseTime }
