package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
)

// A client changes a topic through one node, and uses it on another one immediately. Two rules make that work. The
// answer to the change waits for the other nodes (Spread), which keeps lists of topics and ranges current at no cost to
// their readers. A node can miss that wait, so it also asks the Raft leader before it calls a topic unknown (Refresh).

// spreadWait is the longest time for which a silent node delays the answer to a change.
const spreadWait = time.Second

// Spread waits up to spreadWait until the other nodes have applied all that this one has. It leaves out the nodes that
// are down, and those that clients avoid because of a slow disk.
func (n *Node) Spread(ctx context.Context, key inside.Key) {
	ctx, cancel := context.WithTimeout(ctx, spreadWait)
	defer cancel()
	state := n.State()
	var others sync.WaitGroup
	for node := range state.Nodes() {
		name := node.Name
		if name == n.cfg.Name || node.State == fsm.NodeGone || !n.Alive(name) || n.DiskAvoided(key, name) {
			continue
		}
		others.Go(func() {
			if err := n.waitAppliedOn(ctx, name, state.Index()); err != nil {
				n.log.Debug("a node has not confirmed a change of topics", "node", name, "error", err)
			}
		})
	}
	others.Wait()
}

// Refresh applies the metadata that the Raft leader has committed, without a write. See meta.Meta.Refresh.
func (n *Node) Refresh(ctx context.Context, key inside.Key) error { return n.meta.Refresh(ctx, key) }
