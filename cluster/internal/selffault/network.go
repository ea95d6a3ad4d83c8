package selffault

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/transport"
)

// Network silences connections as if their packets were dropped. During a cut, no byte and no end of a connection
// arrives on either side, and no dial succeeds. Deadlines still expire. Connections that both sides have kept continue
// afterwards without a loss, as they do after TCP has retransmitted.
//
// The kernel still accepts connections for a listener, so a peer's dial succeeds and then gets no answer.
//
// The zero value is connected. It is safe for concurrent use.
type Network struct {
	cut atomic.Pointer[cut]

	mu sync.Mutex
	// closed has the connections that this node has closed during the cut. Peers notice that when it ends.
	closed []net.Conn
}

// cut is one cut of a Network.
type cut struct {
	timer *time.Timer
	over  chan struct{}
}

// Cut silences all connections from now on and for length. During a cut, it sets the time that is left.
func (n *Network) Cut(length time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.cut.Load(); c != nil {
		c.timer.Reset(length)
		return
	}
	n.cut.Store(&cut{timer: time.AfterFunc(length, n.Reconnect), over: make(chan struct{})})
}

// Reconnect ends the cut, if there is one.
func (n *Network) Reconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.cut.Swap(nil)
	if c == nil {
		return
	}
	c.timer.Stop()
	close(c.over)
	for _, conn := range n.closed {
		_ = conn.Close() // its user has already received the result of Close
	}
	n.closed = nil
}

// closeSilently closes c, or only stops its reads and writes until the cut ends.
func (n *Network) closeSilently(c net.Conn) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut.Load() == nil {
		return c.Close()
	}
	n.closed = append(n.closed, c)
	return c.SetDeadline(time.Unix(1, 0))
}

// Listener returns a listener whose connections belong to n.
func (n *Network) Listener(inner net.Listener) net.Listener { return listener{inner, n} }

type listener struct {
	net.Listener
	network *Network
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newConn(c, l.network), nil
}

// Dialer returns a dialer whose connections belong to n.
func (n *Network) Dialer(inner transport.NetDialer) transport.NetDialer { return dialer{inner, n} }

type dialer struct {
	inner   transport.NetDialer
	network *Network
}

func (d dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if c := d.network.cut.Load(); c != nil {
		select {
		case <-c.over:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
	}
	c, err := d.inner.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return newConn(c, d.network), nil
}
