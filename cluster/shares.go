package cluster

import (
	"github.com/vtop-log/vtop/internal/inside"
	"github.com/vtop-log/vtop/internal/share/leader"
)

// Shares returns the node's part in share groups as the leader of ranges.
func (n *Node) Shares(inside.Key) *leader.Service { return n.shares }

func (n *Node) startShares() {
	n.shares = leader.Start(leader.Config{Self: n.cfg.Name, State: n.machine.State, Propose: n.meta.Propose,
		Ranges: n.engine, Log: n.log.Named("share")})
}
