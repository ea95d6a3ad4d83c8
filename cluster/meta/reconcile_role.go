package meta

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
)

// HasRaftRole reports whether this node is a Raft voter, or a non-voter that the leader has no reason to promote. It
// may call the other nodes, because their number decides how many vote.
func (m *Meta) HasRaftRole(ctx context.Context) bool {
	s := m.server.Load()
	if s == nil {
		return false
	}
	v := view{self: m.db().ServerID, servers: s.Servers(), patience: voteAway}
	st := m.machine.State()
	for n := range st.Nodes() {
		nv := registeredView(st, n)
		nv.answers, nv.steady = true, true
		v.nodes = append(v.nodes, nv)
	}
	leader, _ := m.LeaderName()
	v = v.ledBy(leader)
	if v.hasRole() {
		return true // even if all nodes are running
	}
	parallel.ForPeers(len(v.nodes), func(i int) {
		if n := &v.nodes[i]; !n.gone {
			n.answers = s.Probe(ctx, n.server).Answers
		}
	})
	return v.hasRole()
}

// ledBy returns a view in which no node counts as drained, if the leader runs another version. Releases before 0.5
// leave a drained node its vote, so an upgrade would wait for that vote without end.
func (v view) ledBy(leader vtop.NodeName) view {
	self, _ := v.node(v.self)
	if l, known := v.byName(leader); known && l.version != self.version {
		v.nodes = slices.Clone(v.nodes)
		for i := range v.nodes {
			v.nodes[i].drained = false
		}
	}
	return v
}

// hasRole reports whether the server self has its final role: it votes, or the voters are about to stay as they are.
func (v view) hasRole() bool {
	for _, s := range v.servers {
		if s.ID == v.self {
			return s.Suffrage == raft.Voter || v.decide().kind == noChange
		}
	}
	return false
}
