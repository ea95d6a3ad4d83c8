package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// target looks up a node's peer address.
func (n *Node) target(node vtop.NodeName) (transport.Target, error) {
	addr, ok := n.peerAddress(node)
	if !ok {
		return transport.Target{}, fmt.Errorf("%w: the address of node %q is unknown", vtop.ErrNotReady, node)
	}
	return transport.Target{Name: node, Addr: addr}, nil
}

// peers calls other nodes by name.
func (n *Node) peers() transport.Nodes {
	return transport.Nodes{Client: n.client, Target: n.target}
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
