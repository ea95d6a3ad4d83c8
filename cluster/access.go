package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// accessWait is how long ChangeAccess waits for the other nodes. It covers a Raft election.
const accessWait = 3 * time.Second

// ChangeAccess is Propose for commands that change users, ACLs or the ACL mode. It then waits up to accessWait for
// every live node to apply the change, so a revoked permission is gone everywhere even if the Raft leader dies
// right afterwards. A node that does not confirm only causes a warning. The Kafka server of a node that is cut off
// stops trusting its ACLs after the lease time.
func (n *Node) ChangeAccess(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	out, err := n.Propose(ctx, cmd)
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, accessWait)
	defer cancel()
	var others sync.WaitGroup
	for node := range n.State().Nodes() {
		if node.Name == n.cfg.Name || node.State == fsm.NodeGone || !n.Alive(node.Name) {
			continue
		}
		others.Go(func() {
			req := &peerpb.WaitAppliedRequest{Index: out.Index}
			if _, err := transport.WaitApplied.Call(ctx, n.peers(), node.Name, req); err != nil {
				n.log.Warn("a node has not confirmed a change of users or ACLs; it may use the old ones for its lease time",
					"node", node.Name, "index", out.Index, "error", err)
			}
		})
	}
	others.Wait()
	return out, nil
}

func (n *Node) handleWaitApplied(ctx context.Context, _ transport.Caller,
	req *peerpb.WaitAppliedRequest) (*peerpb.WaitAppliedResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, accessWait)
	defer cancel()
	return &peerpb.WaitAppliedResponse{}, n.machine.WaitApplied(ctx, req.GetIndex())
}
