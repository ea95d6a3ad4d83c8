package meta

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/internal/votes"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// drained moves the vote of a drained node, by the rules of package votes. The leader's own vote is the last to move.
// It transfers the leadership for that, so its successor is a node that keeps its vote.
func (v view) drained() change {
	var own change
	for _, s := range raftdb.VotersOf(v.servers) {
		if n, ok := v.node(s.ID); !ok || !n.drained {
			continue
		}
		switch step := v.groupOf(s.ID).Next(); {
		case step == votes.PromoteSpare:
			spare := v.ready()[0]
			return change{addVoter, spare.ID, spare.Address, fmt.Sprintf("node %s is drained", raftdb.ServerName(s.ID))}
		case step == votes.Demote && s.ID == v.self:
			own = change{resign, s.ID, "", "this node is drained"}
		case step == votes.Demote:
			return change{demoteVoter, s.ID, "", "the node is drained, and enough other nodes vote"}
		}
	}
	return own
}

func (v view) groupOf(drained raft.ServerID) votes.Group {
	g := votes.Group{Spares: len(v.ready()), Active: v.active()}
	for _, s := range raftdb.VotersOf(v.servers) {
		g.Voters++
		if n, _ := v.node(s.ID); s.ID != drained && v.answers(s.ID) && !n.gone {
			g.LiveOthers++
		}
	}
	return g
}

func (v view) active() int {
	return len(slices.DeleteFunc(slices.Clone(v.nodes), func(n nodeView) bool { return n.gone || n.draining }))
}

// thirdVoter gives a vote to a draining node if only two active nodes can vote. Three voters are never worse than two,
// even if the third one is then stopped.
func (v view) thirdVoter() change {
	if len(raftdb.VotersOf(v.servers)) != votes.Min-1 || v.active() < votes.Min-1 {
		return change{}
	}
	for _, s := range v.servers {
		if n, _ := v.node(s.ID); n.draining && n.couldVote(s) {
			return change{addVoter, s.ID, s.Address, "there are only two voters"}
		}
	}
	return change{}
}
