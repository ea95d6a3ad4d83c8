package raftnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/transport"
)

// layer implements raft.StreamLayer with the transport. The addresses that it dials start with the Raft server id
// and an '@'. So if another server has taken over the address, it refuses the connection (I10).
type layer struct {
	node *Node

	closed atomic.Bool

	mu sync.Mutex
	// accepted counts the open connections from each node.
	accepted map[vtop.NodeName]int
}

// Accept implements net.Listener.
func (l *layer) Accept() (net.Conn, error) {
	conn, from, err := l.node.cfg.Network.Accept()
	if err != nil {
		return nil, err
	}
	l.count(from.Name, +1)
	return &acceptedConn{Conn: conn, layer: l, from: from}, nil
}

// count adds to the number of open connections from a node, and returns the new number.
func (l *layer) count(from vtop.NodeName, by int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.accepted[from] += by; l.accepted[from] == 0 {
		delete(l.accepted, from)
	}
	return l.accepted[from]
}

// Close implements net.Listener. It also closes all connections.
func (l *layer) Close() error {
	l.closed.Store(true)
	return l.node.cfg.Network.Close()
}

// Addr implements net.Listener. It returns the advertised address.
func (l *layer) Addr() net.Addr { return textAddr(l.node.cfg.Address) }

// Dial implements raft.StreamLayer. It refuses an address without a server id, because another server may have
// taken over the address.
func (l *layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	to, ok := raftdb.TargetOf(address)
	if !ok {
		return nil, fmt.Errorf("dial %s: the address has no Raft server id", address)
	}
	ctx, cancel := context.WithTimeout(l.node.ctx, timeout)
	defer cancel()
	if err := l.node.cfg.CheckPeer(ctx, to); err != nil {
		return nil, err
	}
	conn, err := l.node.cfg.Network.Dial(ctx, to)
	if err != nil {
		l.node.cfg.DialFailed(to, err)
	}
	return conn, err
}

// acceptedConn is a connection from another Raft server.
type acceptedConn struct {
	net.Conn
	layer *layer
	from  transport.Caller
	once  sync.Once
	// checked: the peer has passed Config.CheckPeer. Only Read uses it.
	checked bool
}

// errSuperseded: the peer uses a data directory that was started again by another process.
var errSuperseded = errors.New("a later start of this data directory is registered")

// Read implements net.Conn. It returns an error if the peer's data directory was started again elsewhere, for
// example while that process was paused or unreachable. Otherwise there would be two Raft servers with the same
// id.
func (c *acceptedConn) Read(b []byte) (int, error) {
	if err := c.checkPeer(); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if c.layer.node.cfg.Superseded(c.from) {
		_ = c.Close() // the returned error has the reason
		return 0, fmt.Errorf("raft connection of node %q, incarnation %d: %w", c.from.Name, c.from.Incarnation, errSuperseded)
	}
	return n, err
}

// checkPeer calls Config.CheckPeer once, before Raft reads its first message.
func (c *acceptedConn) checkPeer() error {
	if c.checked {
		return nil
	}
	n := c.layer.node
	if address, err := n.cfg.Addresses.ServerAddr(raft.ServerID(c.from.ServerID)); err == nil {
		to, _ := raftdb.TargetOf(address)
		if err := n.cfg.CheckPeer(n.ctx, to); err != nil {
			return err
		}
	}
	c.checked = true
	return nil
}

// Close implements net.Conn.
func (c *acceptedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(c.ended)
	return err
}

// ended detects that the last connection from the Raft leader has ended. The leader always has one open for its
// heartbeats, so without any its process is probably gone.
func (c *acceptedConn) ended() {
	l := c.layer
	last := l.count(c.from.Name, -1) == 0
	if !last || !l.node.started.Load() || l.closed.Load() {
		return
	}
	if leader := l.node.LeaderName(); leader == c.from.Name {
		l.node.HintLeaderDead(leader)
	}
}

type textAddr string

func (textAddr) Network() string  { return "tcp" }
func (a textAddr) String() string { return string(a) }

var _ raft.StreamLayer = (*layer)(nil)
