package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// A client changes a topic through one node, and uses it on another one immediately. Two rules make that work. The
// answer to the change waits for the other nodes (Spread), which keeps lists of topics and ranges current at no cost to
// their readers. A node can miss that wait, so it also asks the Raft leader before it calls a topic unknown (Refresh).

// spreadWait is the longest time for which a silent node delays the answer to a change. spreadRetry is between two
// questions to a node that has missed that wait.
const spreadWait, spreadRetry = time.Second, 250 * time.Millisecond

// spreader applies the first rule. It is safe for concurrent use.
type spreader struct {
	core *Core
	// ctx ends with the node.
	ctx context.Context
	// late has the names of the nodes for which Spread does not wait.
	late sync.Map
}

// Spread waits up to spreadWait until the other nodes have applied all that this one has. It leaves out the nodes that
// are down, those that clients avoid because of a slow disk, and those that still lack an earlier change.
func (s *spreader) Spread(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, spreadWait)
	defer cancel()
	c, state := s.core, s.core.machine.State()
	var others sync.WaitGroup
	for node := range state.Nodes() {
		name := node.Name
		_, late := s.late.Load(name)
		if late || name == c.cfg.Name || node.State == fsm.NodeGone || !c.Alive(name) || c.DiskAvoided(name) {
			continue
		}
		others.Go(func() {
			err := c.waitAppliedOn(ctx, name, state.Index())
			if err == nil || errors.Is(ctx.Err(), context.Canceled) { // the client has left
				return
			}
			c.log.Debug("a node has not confirmed a change of topics", "node", name, "error", err)
			if _, known := s.late.LoadOrStore(name, struct{}{}); !known {
				go s.awaitLate(name, state.Index())
			}
		})
	}
	others.Wait()
}

// awaitLate keeps a node in late until it has applied an index, or is removed. Otherwise it would delay every
// change, because Alive does not know of all silent nodes.
func (s *spreader) awaitLate(name vtop.NodeName, index uint64) {
	for {
		ctx, cancel := context.WithTimeout(s.ctx, spreadWait)
		err := s.core.waitAppliedOn(ctx, name, index)
		cancel()
		node, known := s.core.machine.State().Node(name)
		if err == nil || !known || node.State == fsm.NodeGone || wait.Sleep(s.ctx, spreadRetry) != nil {
			s.late.Delete(name)
			s.core.log.Debug("a node is no longer late for a change of topics", "node", name, "error", err)
			return
		}
	}
}

// Refresh applies the metadata that the Raft leader has committed, without a write. See meta.Meta.Refresh.
func (n *Node) Refresh(ctx context.Context) error { return n.meta.Refresh(ctx) }
