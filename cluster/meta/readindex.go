package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// CatchUp returns nil once this node has applied everything that was committed when CatchUp was called. Otherwise the
// error is vtop.ErrNotReady: the Raft leader did not answer, or ctx ended.
func (m *Meta) CatchUp(ctx context.Context) error { return m.applyUpTo(ctx, m.reads) }

// applyUpTo waits until this node has applied the index that the Raft leader gives as the answer to a question.
func (m *Meta) applyUpTo(ctx context.Context, question *sharedCall[uint64]) error {
	index, err := question.get(ctx, m.ctx)
	if err == nil {
		err = m.machine.WaitApplied(ctx, index)
	}
	if err != nil {
		return fmt.Errorf("%w: not known to be up to date with the metadata: %w", vtop.ErrNotReady, err)
	}
	return nil
}

// ReadIndex returns an index of the state machine that covers everything that was committed when it was called:
// a node that has applied it has seen all that. It asks the Raft leader, which answers after a barrier in its
// own term. Callers share the questions, so that any number of them costs the Raft leader little.
func (m *Meta) ReadIndex(ctx context.Context) (uint64, error) { return m.reads.get(ctx, m.ctx) }

func (m *Meta) askReadIndex(ctx context.Context) (uint64, error) {
	if m.IsLeader() {
		return m.leaderReadIndex(ctx)
	}
	leader, err := m.findLeader(ctx)
	if err != nil {
		return 0, err
	}
	resp, err := transport.ReadIndex.CallAt(ctx, m.cfg.Peers, leader, &peerpb.ReadIndexRequest{})
	return resp.GetIndex(), err
}

func (m *Meta) findLeader(ctx context.Context) (transport.Target, error) {
	var hint *peerpb.LeaderHint
	if s := m.server.Load(); s != nil {
		hint = s.FindLeader(ctx)
	}
	if hint == nil {
		return transport.Target{}, fmt.Errorf("%w: node %q knows of no raft leader", vtop.ErrNotReady, m.name())
	}
	return leaderTarget(hint), nil
}

func (m *Meta) leaderReadIndex(ctx context.Context) (uint64, error) {
	term, ok := m.LeadingTerm()
	if !ok {
		return 0, m.notLeader()
	}
	if err := m.barrier(ctx); err != nil {
		return 0, fmt.Errorf("%w: read index: %w", vtop.ErrNotReady, err)
	}
	if now, ok := m.LeadingTerm(); !ok || now != term {
		return 0, m.notLeader()
	}
	return m.machine.Applied(), nil
}

const (
	// readPause is between the answer to a question and the next question: a node asks at most 50 times a second, each of
	// which writes an entry to the disks of all Raft voters. It is also how much longer a caller may have to wait.
	readPause = 20 * time.Millisecond
	// readTimeout bounds one question.
	readTimeout = 2 * time.Second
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
func (m *Meta) Refresh(ctx context.Context) error {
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
