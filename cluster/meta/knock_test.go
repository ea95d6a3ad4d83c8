package meta

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/transport"
)

// blackHole is a network on which no call is answered. It notes when each address is called.
type blackHole struct {
	mu    sync.Mutex
	calls map[string][]time.Time
}

func (h *blackHole) InvokeAt(ctx context.Context, to transport.Target, _ *transport.Method, _ any) (any, error) {
	h.mu.Lock()
	h.calls[to.Addr] = append(h.calls[to.Addr], time.Now())
	h.mu.Unlock()
	<-ctx.Done()
	return nil, ctx.Err()
}

// A machine can return with an empty disk at any moment, while earlier calls to it still hang.
func TestKnock_DoesNotWaitForCallsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &blackHole{calls: map[string][]time.Time{}}
		cfg := Config{Log: hclog.NewNullLogger(), Peers: network}
		for i := range maxMembers {
			cfg.Join = append(cfg.Join, fmt.Sprint("n", i))
		}
		cfg.Addresses.Peer = "n1"
		m := newMeta(cfg)
		m.stores.Store(&raftdb.DB{})
		m.cluster = &clusterStore{state: clusterState{Pledge: &bootstrap{Members: []member{{Peer: "founder"}}}}}
		m.ctx, m.cancel = context.WithCancelCause(t.Context())
		m.group.Go(m.knock)
		time.Sleep(25*knockEvery - 1)
		m.cancel(nil)
		m.group.Wait()
		if len(network.calls) != maxKnocks || network.calls["n1"] != nil {
			t.Errorf("called %d addresses and itself %d times, want %d others", len(network.calls),
				len(network.calls["n1"]), maxKnocks)
		}
		for _, addr := range []string{"founder", "n0"} {
			if calls := network.calls[addr]; len(calls) != 25 {
				t.Errorf("%s was called at %v, want every %s", addr, calls, knockEvery)
			}
		}
	})
}

func TestKnock_ReachesTheMissingNodesWithAndWithoutALeader(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "a", "b", "c")
	w.startAll("a", "b", "c")
	w.joined("a", "b", "c")
	callsOnly := func(want ...string) func() bool {
		return func() bool {
			var got []string
			for _, b := range w.boxes {
				if b.meta != nil && b.meta.ctx.Err() == nil {
					got = append(got, b.meta.missing()...)
				}
			}
			return slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want)))
		}
	}
	w.until("a healthy cluster calls nobody", callsOnly())
	_, first := w.leaderAndFollower()
	first.kill()
	w.until("only the leader calls the missing node", callsOnly(first.peer))
	second := w.leader()
	second.kill()
	w.until("the last node calls both", callsOnly(first.peer, second.peer))
}
