// Package votes decides how a drained node gives up its Raft vote. The Raft leader takes the steps, and the admin API
// uses the same rules to say whether a drain has ended.
package votes

import (
	"github.com/vtop-log/vtop/cluster/internal/arriving"
	"github.com/vtop-log/vtop/fsm"
)

const (
	// Max is the largest number of voters, except while a vote is moving.
	Max = 5
	// Min is the smallest number of voters that survives a failure.
	Min = 3
)

// Drained reports whether a node is draining, has no replica left, and is not about to get one. Until then it must
// keep running, so its vote is as good as any other.
func Drained(st *fsm.State, n *fsm.Node) bool {
	if n.State != fsm.NodeDraining {
		return false
	}
	for range st.RangesOf(n.Name) {
		return false
	}
	return arriving.Count(st, n.Name) == 0
}

// Group describes the Raft group of a drained voter.
type Group struct {
	// Voters counts all voters, and LiveOthers those that answer, without the drained one.
	Voters, LiveOthers int
	// Spares counts the active nodes that could become voters now.
	Spares int
	// Active counts the nodes that are neither draining nor removed, also if they are down.
	Active int
}

// Step is the next change for the vote of a drained node.
type Step uint8

const (
	// Keep: too few other nodes can vote.
	Keep Step = iota
	// PromoteSpare: another node gets a vote first.
	PromoteSpare
	// Demote: the drained node loses its vote.
	Demote
)

// Next returns the next step. The vote goes to a spare node if there is one. Otherwise it ends if Min live voters
// remain. It also ends if the cluster shrinks to one node, because two voters survive no more failures than one.
func (g Group) Next() Step {
	switch {
	case g.Spares > 0 && g.Voters <= Max && (g.Voters%2 == 1 || g.LiveOthers < Min):
		return PromoteSpare
	case g.LiveOthers >= Min && g.LiveOthers > g.Voters/2:
		return Demote
	case g.Voters == 2 && g.LiveOthers == 1 && g.Active == 1:
		return Demote
	}
	return Keep
}
