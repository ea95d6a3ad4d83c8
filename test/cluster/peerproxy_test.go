//go:build cluster

package cluster

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// peerProxy is a TCP proxy in front of a node's peer port. It can delay the bytes that other nodes send on the
// connections that they open, which include the Raft leader's entries. It needs neither root nor netem. Like a
// sidecar, it accepts connections while the node is down, and then closes them.
type peerProxy struct {
	heldUntil atomic.Pointer[time.Time]
	wg        sync.WaitGroup
}

// newPeerProxy makes the node advertise a proxy, which runs until the test ends. Call it before the node starts.
func newPeerProxy(t *testing.T, n *harness.Node) *peerProxy {
	t.Helper()
	listener, err := net.Listen("tcp", transporttest.FreeAddr(t))
	if err != nil {
		t.Fatal(err)
	}
	n.Extra = append(n.Extra, "--peer-advertise", listener.Addr().String())
	p, target := &peerProxy{}, n.Peer
	p.wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.serve(t.Context(), conn, target) })
		}
	})
	t.Cleanup(func() { _ = listener.Close(); p.wg.Wait() })
	return p
}

// hold delays the bytes for the node until d has passed. It returns immediately.
func (p *peerProxy) hold(d time.Duration) { p.heldUntil.Store(new(time.Now().Add(d))) }

func (p *peerProxy) serve(ctx context.Context, peer net.Conn, target string) {
	defer peer.Close()
	node, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer node.Close()
	defer context.AfterFunc(ctx, func() { _, _ = peer.Close(), node.Close() })()
	p.wg.Go(func() { _, _ = io.Copy(peer, node); _ = peer.Close() })
	buf := make([]byte, 32<<10)
	for {
		n, err := peer.Read(buf)
		if err != nil {
			return
		}
		if until := p.heldUntil.Load(); until != nil {
			time.Sleep(time.Until(*until))
		}
		if _, err := node.Write(buf[:n]); err != nil {
			return
		}
	}
}
