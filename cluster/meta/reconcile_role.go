package meta

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/internal/inside"
	"github.com/vtop-log/vtop/internal/parallel"
)

// HasRaftRole reports whether this node is a Raft voter, or a non-voter that the leader has no reason to promote. It
// may call the other nodes, because their number decides how many vote.
func (m *Meta) HasRaftRole(ctx context.Context, _ inside.Key) bool {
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

// hasRole reports whether the server self has its final role: it votes, or the voters are about to stay as they are.
func (v view) hasRole() bool {
	for _, s := range v.servers {
		if s.ID == v.self {
			return s.Suffrage == raft.Voter || v.decide().kind == noChange
		}
	}
	return false
}
