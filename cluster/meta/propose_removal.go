package meta

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
)

// applyRemoval proposes the removal of a node, unless Raft needs its vote. The other nodes refuse a removed node even
// while it votes, so a majority that is lost in this way never returns.
//
// The leader checks and applies one removal at a time. Two removals may each leave a majority, but not both together.
func (m *Meta) applyRemoval(ctx context.Context, s *raftnode.Node, name vtop.NodeName,
	raw []byte) (fsm.Outcome, error) {
	if err := m.removals.Acquire(ctx, 1); err != nil {
		return fsm.Outcome{}, fmt.Errorf("%w: %w", errNotProposed, err)
	}
	defer m.removals.Release(1)
	if !m.IsLeader() { // before its barrier, a new leader may not have applied an earlier removal
		return fsm.Outcome{}, fmt.Errorf("%w: %w", errNotProposed, raft.ErrNotLeader)
	}
	if err := checkRemoval(m.machine.State(), raftdb.VotersOf(s.Servers()), name); err != nil {
		return fsm.Outcome{}, err
	}
	return m.apply(ctx, s, raw)
}

// checkRemoval refuses to remove a voter if the voters that are not removed would be no majority.
func checkRemoval(st *fsm.State, voters []raft.Server, name vtop.NodeName) error {
	left, votes := 0, false
	for _, voter := range voters {
		switch n, registered := st.Node(raftdb.ServerName(voter.ID)); {
		case registered && n.State == fsm.NodeGone:
		case registered && n.Name == name:
			votes = true
		default:
			left++
		}
	}
	if !votes || left > len(voters)/2 {
		return nil
	}
	return &fsm.Refusal{Code: fsm.CodeNoMajority, Message: fmt.Sprintf("Raft would lose its majority without node %s: "+
		"vtopctl node drain %[1]s moves its vote, or says what that needs", name)}
}
