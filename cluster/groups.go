package cluster

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
)

// Groups returns the consumer group coordinator, or vtop.ErrNotReady until the node has joined.
func (n *Node) Groups() (*group.Coordinator, error) {
	if g := n.groups.Load(); g != nil {
		return g, nil
	}
	return nil, n.Ready()
}

// startGroups starts the coordinator, which serves the groups of all slots granted to this process.
func (n *Node) startGroups(name vtop.NodeName, incarnation vtop.Incarnation) error {
	c, err := group.New(group.Config{
		Self: name, Incarnation: incarnation, Machine: n.machine, Clock: monotonic, LeaseTime: n.cfg.LeaseTime,
		Propose: n.meta.Propose,
		Fresh:   n.meta.CatchUp, CaughtUp: n.meta.CaughtUp, Alive: n.Alive, Limits: n.cfg.Groups,
		Retention: n.cfg.OffsetRetention, Log: n.cfg.Log,
		Now: n.clock.Now, Expiry: n.clock.Expiry,
	})
	if err != nil {
		return err
	}
	n.groups.Store(c)
	return nil
}

// CatchUp returns nil once this node has applied everything that the metadata had committed when CatchUp was called,
// and vtop.ErrNotReady if the Raft leader does not answer before ctx ends.
func (n *Node) CatchUp(ctx context.Context) error { return n.meta.CatchUp(ctx) }
