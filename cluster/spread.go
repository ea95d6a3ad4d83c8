package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/wait"
)

// A client changes a topic through one node, and uses it on another one immediately. Two rules make that work. The
// answer to the change waits for the other nodes (Spread), which keeps lists of topics and ranges current at no cost to
// their readers. A node can miss that wait, so it also asks the Raft leader before it calls a topic unknown (Refresh).

// spreadWait is the longest time for which a silent node delays the answer to a change. spreadRetry is between two
// questions to a node that has missed that wait.
const spreadWait, spreadRetry = time.Second, 250 * time.Millisecond

// Spread waits up to spreadWait until the other nodes have applied all that this one has. It leaves out the nodes that
// are down, those that clients avoid because of a slow disk, and those that still lack an earlier change.
func (n nodeInside) Spread(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, spreadWait)
	defer cancel()
	state := n.machine.State()
	var others sync.WaitGroup
	for node := range state.Nodes() {
		name := node.Name
		_, late := n.node.late.Load(name)
		if late || name == n.cfg.Name || node.State == fsm.NodeGone || !n.Alive(name) || n.DiskAvoided(name) {
			continue
		}
		others.Go(func() {
			err := n.waitAppliedOn(ctx, name, state.Index())
			if err == nil || errors.Is(ctx.Err(), context.Canceled) { // the client has left
				return
			}
			n.log.Debug("a node has not confirmed a change of topics", "node", name, "error", err)
			if _, known := n.node.late.LoadOrStore(name, struct{}{}); !known {
				go n.node.awaitLate(name, state.Index())
			}
		})
	}
	others.Wait()
}

// awaitLate keeps a node in Node.late until it has applied an index, or is removed. Otherwise it would delay every
// change, because Alive does not know of all silent nodes.
func (n *Node) awaitLate(name vtop.NodeName, index uint64) {
	for {
		ctx, cancel := context.WithTimeout(n.ctx, spreadWait)
		err := n.waitAppliedOn(ctx, name, index)
		cancel()
		node, known := n.State().Node(name)
		if err == nil || !known || node.State == fsm.NodeGone || wait.Sleep(n.ctx, spreadRetry) != nil {
			n.late.Delete(name)
			n.log.Debug("a node is no longer late for a change of topics", "node", name, "error", err)
			return
		}
	}
}

// Refresh applies the metadata that the Raft leader has committed, without a write. See meta.Meta.Refresh.
func (n nodeInside) Refresh(ctx context.Context) error { return inside.Of(n.node.meta).Refresh(ctx) }
