package cluster

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// Shares returns the node's part in share groups as the leader of ranges.
func (n nodeInside) Shares() *queues.Service { return n.node.shares }

func (n *Node) startShares() {
	peers := queues.Peers{Appender: n.appender, Ranges: n.engine, Network: n.port.nodes()}
	peers.Serve(n.mux)
	n.shares = queues.Start(queues.Config{Self: n.cfg.Name, State: n.machine.State, Propose: n.gates.propose,
		Gate: n.gates.all, Ranges: n.engine, Append: peers.AppendLetters, Now: n.Now, Log: n.log.Named("share"),
		FindStarts: peers.FindStarts,
		Assigned:   func(m *fsm.GroupMember) []vtop.Range { return group.AssignedRanges(inside.Key{}, m) }})
}
