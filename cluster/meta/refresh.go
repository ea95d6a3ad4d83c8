package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// refreshPause is between the answer to a question and the next question, and refreshTimeout bounds one question.
	refreshPause, refreshTimeout = 5 * time.Millisecond, time.Second
	// roleReuse is how long the Raft leader answers without confirming its role again.
	roleReuse = 100 * time.Millisecond
	// lastLevelWithBarriers is the highest feature level of the builds that ignore SkipBarrier.
	lastLevelWithBarriers = 15
)

// Refresh is like CatchUp, but writes nothing to the Raft log, so clients may cause it in a loop. The Raft leader names
// its last committed command. Refresh promises less in two ways. It does not wait for proposals that are under way. And
// for a moment after a change of the leader, it can miss what the new one has committed, so no invariant may rely on
// it.
func (m metaInside) Refresh(ctx context.Context) error {
	return m.applyUpTo(ctx, m.refreshes)
}

func (m *Meta) askLastCommand(ctx context.Context) (uint64, error) {
	if m.IsLeader() {
		return m.leaderLastCommand(ctx)
	}
	leader, err := m.findLeader(ctx)
	if err != nil {
		return 0, err
	}
	if node, known := m.machine.State().Node(leader.Name); known && node.MaxLevel <= lastLevelWithBarriers {
		return m.askApplied(ctx, leader)
	}
	resp, err := transport.ReadIndex.CallAt(ctx, m.cfg.Peers, leader, &peerpb.ReadIndexRequest{SkipBarrier: true})
	return resp.GetIndex(), err
}

// askApplied is for a leader that would answer ReadIndex with a barrier. It applies a change before any node answers
// the client, but it does not confirm its role for this call.
func (m *Meta) askApplied(ctx context.Context, leader transport.Target) (uint64, error) {
	resp, err := transport.Identify.CallAt(ctx, m.cfg.Peers, leader, &peerpb.IdentifyRequest{})
	if err == nil && resp.GetLeader().GetName() != string(leader.Name) {
		err = fmt.Errorf("%w: node %q is no longer the raft leader", vtop.ErrNotReady, leader.Name)
	}
	return resp.GetAppliedIndex(), err
}

// confirmedRole says that no other node was the leader at a time.
type confirmedRole struct {
	term uint64
	at   time.Time
}

func (m *Meta) leaderLastCommand(ctx context.Context) (uint64, error) {
	term, ok := m.LeadingTerm()
	if !ok {
		return 0, m.notLeader()
	}
	if last, now := m.confirmed.Load(), time.Now(); last == nil || last.term != term || now.Sub(last.at) > roleReuse {
		if err := m.VerifyLeader(ctx); err != nil {
			return 0, fmt.Errorf("%w: %w", vtop.ErrNotReady, err)
		}
		m.confirmed.Store(&confirmedRole{term, now})
	}
	return m.server.Load().LastCommand()
}
