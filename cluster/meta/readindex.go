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
