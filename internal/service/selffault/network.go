package selffault

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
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
	// sockets has the listeners and connections that their users have not closed.
	sockets map[io.Closer]bool
	broken  bool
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

// Break closes all listeners and connections, as the kernel does when a process dies. No later one works.
func (n *Network) Break() {
	n.mu.Lock()
	n.broken = true
	for _, listeners := range []bool{true, false} { // in this order, so that a peer which dials again is refused
		for socket := range n.sockets {
			if _, listens := socket.(net.Listener); listens == listeners {
				_ = socket.Close() // its user gets the errors
			}
		}
	}
	n.mu.Unlock()
	n.Reconnect()
}

// adopt lets Break close a socket, or closes it now.
func (n *Network) adopt(socket io.Closer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.broken {
		_ = socket.Close() // its user gets the errors
		return
	}
	if n.sockets == nil {
		n.sockets = map[io.Closer]bool{}
	}
	n.sockets[socket] = true
}

func (n *Network) isBroken() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.broken
}

// closeSilently closes c, or only stops its reads and writes until the cut ends.
func (n *Network) closeSilently(c net.Conn) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if delete(n.sockets, c); n.cut.Load() == nil {
		return c.Close()
	}
	n.closed = append(n.closed, c)
	return c.SetDeadline(time.Unix(1, 0))
}

// Listener returns a listener whose connections belong to n.
func (n *Network) Listener(inner net.Listener) net.Listener {
	n.adopt(inner)
	return listener{inner, n}
}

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

func (l listener) Close() error {
	l.network.mu.Lock()
	delete(l.network.sockets, l.Listener)
	l.network.mu.Unlock()
	return l.Listener.Close()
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
	if d.network.isBroken() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ENETDOWN}
	}
	c, err := d.inner.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return newConn(c, d.network), nil
}
