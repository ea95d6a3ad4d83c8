package meta

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// losingProposals is an Invoker whose proposals get no answer while lose is set.
type losingProposals struct {
	transport.Invoker
	lose *atomic.Bool
	lost *atomic.Int32
}

func (l losingProposals) InvokeAt(ctx context.Context, to transport.Target, m *transport.Method, req any) (any, error) {
	if m != transport.Propose.Method || !l.lose.Load() {
		return l.Invoker.InvokeAt(ctx, to, m, req)
	}
	l.lost.Add(1)
	<-ctx.Done()
	return nil, ctx.Err()
}

// A proposal waits for a leader that has fallen silent. It ends when another one is elected, not with its timeout.
func TestMeta_ProposalDoesNotWaitForAReplacedLeader(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	var lose atomic.Bool
	var lost atomic.Int32
	w.tune = func(cfg *Config) { cfg.Peers = losingProposals{cfg.Peers, &lose, &lost} }
	w.startVoters("a", "b", "c")
	leader, follower := w.leaderAndFollower()
	lose.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 10*patience)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		_, err := follower.meta.Propose(ctx, &fsm.CreateTopic{ID: randomUUID(), Name: "t", Ranges: [][]vtop.NodeName{{"a"}}})
		result <- err
	}()
	w.until("the proposal is on its way", func() bool { return lost.Load() > 0 })
	lose.Store(false)
	leader.kill()
	w.until("the proposal ends", func() bool { return len(result) > 0 })
	if err := <-result; err != nil && (!errors.Is(err, vtop.ErrTimeout) || errors.Is(err, context.Canceled)) {
		t.Errorf("got %v, want success or an unknown outcome", err)
	}
}
