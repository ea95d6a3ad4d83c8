package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// accessWait is how long ChangeAccess waits for the other nodes. It covers a Raft election.
const accessWait = 3 * time.Second

// ChangeAccess is Propose for commands that change users, ACLs, the ACL mode or cluster defaults. It then waits up to
// accessWait for every live node to apply the change, so a revoked permission is gone everywhere even if the Raft
// leader dies right afterwards. A node that does not confirm only causes a warning. The Kafka server of a node that is
// cut off stops trusting its ACLs after the lease time.
func (n *Node) ChangeAccess(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	out, _, err := n.ConfirmAccess(ctx, cmd)
	return out, err
}

// ConfirmAccess is ChangeAccess, but also returns the sorted names of the nodes that have not confirmed the change.
// They include the nodes that are not alive, which may only be cut off.
func (n *Node) ConfirmAccess(ctx context.Context, cmd fsm.Command) (out fsm.Outcome, unconfirmed []vtop.NodeName,
	err error) {
	if out, err = n.Propose(ctx, cmd); err != nil {
		return out, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, accessWait)
	defer cancel()
	var others sync.WaitGroup
	var mu sync.Mutex
	missing := func(name vtop.NodeName) {
		mu.Lock()
		defer mu.Unlock()
		unconfirmed = append(unconfirmed, name)
	}
	for node := range n.State().Nodes() {
		if node.Name == n.cfg.Name || node.State == fsm.NodeGone {
			continue
		}
		if !n.Alive(node.Name) {
			missing(node.Name)
			continue
		}
		others.Go(func() {
			req := &peerpb.WaitAppliedRequest{Index: out.Index}
			if _, err := transport.WaitApplied.Call(ctx, n.port.nodes(), node.Name, req); err != nil {
				n.log.Warn("a node has not confirmed a change of users, ACLs or defaults; it may use the old ones for its "+
					"lease time", "node", node.Name, "index", out.Index, "error", err)
				missing(node.Name)
			}
		})
	}
	others.Wait()
	slices.Sort(unconfirmed)
	return out, unconfirmed, nil
}
