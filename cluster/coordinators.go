package cluster

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/internal/txn"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Groups returns the consumer group coordinator, or the error of Ready until the node has joined.
func (n *Node) Groups() (*group.Coordinator, error) {
	if g := n.groups.Load(); g != nil {
		return g, nil
	}
	return nil, n.Ready()
}

// CatchUp returns nil once this node has applied everything that the metadata had committed when CatchUp was called,
// and vtop.ErrNotReady if the Raft leader does not answer before ctx ends.
func (n *Node) CatchUp(ctx context.Context) error { return n.meta.CatchUp(ctx) }

// TransactionCoordinator serves transactional producers.
type TransactionCoordinator = txn.Coordinator

// The errors of a TransactionCoordinator, in addition to *fsm.Refusal and the coordinator errors of package group.
var (
	// ErrLeaderBehind: a range's leader may not know yet that the producer's last transaction has ended. Retry.
	ErrLeaderBehind = txn.ErrLeaderBehind
	// ErrLateEnding: the request may be a delayed copy of an earlier one. The client must repeat it on a new connection.
	ErrLateEnding = txn.ErrLateEnding
)

// Transactions returns the transaction coordinator, or the error of Ready until the node has joined.
func (n *Node) Transactions() (*TransactionCoordinator, error) {
	if t := n.transactions.Load(); t != nil {
		return t, nil
	}
	return nil, n.Ready()
}

// AbortTransaction aborts the open transaction of t in all its ranges, and fences its producer. The error has
// fsm.CodeConflict if that transaction has ended in the meantime.
func (n *Node) AbortTransaction(ctx context.Context, t *fsm.Transaction) error {
	_, err := n.Propose(ctx, &fsm.AbortTransaction{ID: t.ID, Producer: t.Producer, Number: t.Number,
		At: time.Now().UnixMilli()})
	return err
}

// waitAppliedOn returns nil when another node has applied the entry with the given index.
func (c *Core) waitAppliedOn(ctx context.Context, node vtop.NodeName, index uint64) error {
	_, err := transport.WaitApplied.Call(ctx, c.env.Network, node, &peerpb.WaitAppliedRequest{Index: index})
	return err
}

func (c *Core) handleWaitApplied(ctx context.Context, _ transport.Caller,
	req *peerpb.WaitAppliedRequest) (*peerpb.WaitAppliedResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, accessWait) // no caller waits longer
	defer cancel()
	return &peerpb.WaitAppliedResponse{}, c.machine.WaitApplied(ctx, req.GetIndex())
}
