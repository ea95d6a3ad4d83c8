package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// refreshPause is between the answer to a question and the next question, and refreshTimeout bounds one question.
	refreshPause, refreshTimeout = 5 * time.Millisecond, time.Second
	// roleReuse is how long the Raft leader answers without confirming its role again.
	roleReuse = 100 * time.Millisecond
)

// Refresh is like CatchUp, but writes nothing to the Raft log, so clients may cause it in a loop. The Raft leader names
// its last committed command. Refresh promises less in two ways. It does not wait for proposals that are under way. And
// for roleReuse after a change of the leader, it can miss what the new one has committed, so no invariant may rely on
// it.
func (m *Meta) Refresh(ctx context.Context, _ inside.Key) error {
	return m.applyUpTo(ctx, m.refreshes)
}

func (m *Meta) askLastCommand(ctx context.Context) (uint64, error) {
	if m.IsLeader() {
		return m.leaderLastCommand(ctx)
	}
	return m.askLeader(ctx, &peerpb.ReadIndexRequest{SkipBarrier: true})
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
