package transport

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/transport/peerpb"
)

// powerCuts is a NetDialer whose connections learn of a power cut at the other end only when they are used again.
type powerCuts struct{ cuts atomic.Int32 }

func (p *powerCuts) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &halfOpen{Conn: c, cuts: &p.cuts, opened: p.cuts.Load()}, nil
}

type halfOpen struct {
	net.Conn
	cuts   *atomic.Int32
	opened int32
}

func (h *halfOpen) Read(b []byte) (int, error) {
	n, err := h.Conn.Read(b)
	if h.cuts.Load() != h.opened && err == nil {
		return 0, syscall.ECONNRESET
	}
	return n, err
}

func TestClient_ClosesConnectionsToAnEndedProcess(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		network := &powerCuts{}
		a, b := w.node("a", clusterA, func(o *Options) { o.Dialer = network }), w.node("b", clusterA)
		b.handle(&echo{})
		call := func() {
			t.Helper()
			_, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
			must(t, err)
		}
		ended := func(peer Caller) bool { return peer.Incarnation < b.self.Load().Incarnation }
		call()
		a.client.CloseEnded(ended)
		if open := len(a.client.conns.noted()); open != 1 {
			t.Fatalf("%d connections to the running process, want 1", open)
		}
		network.cuts.Add(1)
		next := *b.self.Load()
		next.Incarnation++
		b.self.Store(&next)
		a.client.CloseEnded(ended)
		call()
	})
}
