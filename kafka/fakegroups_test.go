package kafka

import (
	"context"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// The consumer groups of a fakeCluster are real: each node has a coordinator over the shared metadata.

// startGroups starts the node's coordinator, with short timeouts.
func (n *fakeNode) startGroups(log hclog.Logger) {
	limits := group.DefaultLimits()
	limits.MinSession, limits.InitialDelay = 100*time.Millisecond, 100*time.Millisecond
	limits.ConsumerHeartbeat = 100 * time.Millisecond
	n.c.machine.Leases().SetDeadline(math.MaxInt64)
	var err error
	n.groups, err = group.New(group.Config{
		Self: n.name, Incarnation: 1, Machine: n.c.machine, Clock: func() time.Duration { return 0 }, Propose: n.propose,
		CaughtUp: func() bool { return n.Ready() == nil }, Alive: n.Alive, Limits: limits, Log: log,
	})
	mustSucceed(n.c.t, err)
	n.c.t.Cleanup(n.groups.Close)
	n.shares = queues.Start(queues.Config{Self: n.name, State: n.c.machine.State, Propose: n.propose, Ranges: n,
		Append: n.appendLetters, Now: time.Now, Log: log, FindStarts: n.findStarts,
		Assigned: func(m *fsm.GroupMember) []vtop.Range { return group.AssignedRanges(m) }})
	n.c.t.Cleanup(n.shares.Close)
}

func (n *fakeNode) findStarts(ctx context.Context, node vtop.NodeName, ranges []vtop.Range,
	rule queues.StartRule) ([]vtop.Offset, error) {
	for _, other := range n.c.nodes {
		if other.name == node && n.Alive(node) {
			return rule.Find(ctx, other, ranges), nil
		}
	}
	return nil, vtop.ErrTimeout
}

// appendLetters appends on the node that leads the range.
func (n *fakeNode) appendLetters(ctx context.Context, r vtop.Range, b batch.Batch) error {
	if err := b.Check(); err != nil {
		return err
	}
	rg, _ := n.State().Range(r)
	done := make(chan error, 1)
	for _, other := range n.c.nodes {
		if other.name == rg.Lease.Holder {
			other.Write(replica.Write{Range: r, Batch: b, Acks: -1, Oldest: true},
				func(result vtop.AppendResult) { done <- result.Err })
			return <-done
		}
	}
	return vtop.ErrNotReady
}

func (n *fakeNode) Shares() *queues.Service { return n.shares }

func (n *fakeNode) propose(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.c.proposals != nil {
		if err := n.c.proposals(cmd); err != nil {
			return fsm.Outcome{}, err
		}
	}
	if err := fsm.Check(cmd); err != nil {
		return fsm.Outcome{}, err
	}
	return n.c.outcomeLocked(cmd), nil
}

func (n *fakeNode) Groups() (*group.Coordinator, error) {
	if err := n.Ready(); err != nil {
		return nil, err
	}
	return n.groups, nil
}

// spreadSlots assigns the coordinator slots to the nodes round-robin.
func (c *fakeCluster) spreadSlots() {
	for slot := range fsm.Slot(fsm.GroupSlots) {
		c.moveSlot(slot, c.nodes[int(slot)%len(c.nodes)].name)
	}
}

// moveSlot grants a coordinator slot.
func (c *fakeCluster) moveSlot(slot fsm.Slot, to vtop.NodeName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.applyLocked(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{
		{Slot: slot, Holder: to, Incarnation: 1, Expected: c.state.Coordinator(slot).Epoch, Reason: "test"}}}); err != nil {
		c.t.Errorf("grant of slot %d: %v", slot, err)
	}
}

// coordinator is the node that coordinates a group.
func (c *fakeCluster) coordinator(id string) *fakeNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	holder := c.state.CoordinatorOf(id).Holder
	for _, n := range c.nodes {
		if n.name == holder {
			return n
		}
	}
	c.t.Fatalf("group %q has no coordinator", id)
	return nil
}

// other is a node that is not n.
func (c *fakeCluster) other(n *fakeNode) *fakeNode {
	for _, o := range c.nodes {
		if o != n {
			return o
		}
	}
	c.t.Fatal("there is no other node")
	return nil
}
