package meta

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
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// layer implements raft.StreamLayer with the transport. The addresses that it dials start with the Raft server id
// and an '@'. So if another server has taken over the address, it refuses the connection (I10).
type layer struct {
	m *Meta

	closed atomic.Bool

	mu sync.Mutex
	// accepted counts the open connections from each node.
	accepted map[vtop.NodeName]int
}

// Accept implements net.Listener.
func (l *layer) Accept() (net.Conn, error) {
	conn, from, err := l.m.cfg.Raft.Accept()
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
	return l.m.cfg.Raft.Close()
}

// Addr implements net.Listener. It returns the advertised address.
func (l *layer) Addr() net.Addr { return textAddr(l.m.cfg.Addresses.Peer) }

// Dial implements raft.StreamLayer. It refuses an address without a server id, because another server may have
// taken over the address.
func (l *layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	to, ok := raftdb.TargetOf(address)
	if !ok {
		return nil, fmt.Errorf("dial %s: the address has no Raft server id", address)
	}
	ctx, cancel := context.WithTimeout(l.m.ctx, timeout)
	defer cancel()
	if err := l.m.refuseOldServer(ctx, to); err != nil {
		return nil, err
	}
	conn, err := l.m.cfg.Raft.Dial(ctx, to)
	if err != nil {
		l.m.dialRefused(to, err)
	}
	return conn, err
}

// acceptedConn is a connection from another Raft server.
type acceptedConn struct {
	net.Conn
	layer *layer
	from  transport.Caller
	once  sync.Once
	// checked: the peer does not run an old release. Only Read uses it.
	checked bool
}

// errSuperseded: the peer uses a data directory that was started again by another process.
var errSuperseded = errors.New("a later start of this data directory is registered")

// Read implements net.Conn. It returns an error if the peer's data directory was started again elsewhere, for
// example while that process was paused or unreachable. Otherwise there would be two Raft servers with the same
// id.
func (c *acceptedConn) Read(b []byte) (int, error) {
	if err := c.refuseOld(); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if c.layer.m.superseded(c.from) {
		_ = c.Close() // the returned error has the reason
		return 0, fmt.Errorf("raft connection of node %q, incarnation %d: %w", c.from.Name, c.from.Incarnation, errSuperseded)
	}
	return n, err
}

func (m *Meta) superseded(c transport.Caller) bool {
	node, ok := m.machine.State().Node(c.Name)
	return ok && node.Storage == c.Storage && node.Incarnation > c.Incarnation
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
	if leader, _ := l.m.LeaderName(); last && leader == c.from.Name && !l.closed.Load() {
		l.m.HintLeaderDead(leader)
	}
}

type textAddr string

func (textAddr) Network() string  { return "tcp" }
func (a textAddr) String() string { return string(a) }

// ServerAddr implements raft.ServerAddressProvider. It prefers the latest known address, because the one in
// Raft's configuration dates from when the server was added.
func (m *Meta) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if id == m.db().ServerID {
		return raft.ServerAddress(m.cfg.Addresses.Peer), nil
	}
	if p, ok := m.lookup(id); ok {
		return raftdb.ServerAddress(id, p.Addresses.Peer), nil
	}
	if s := m.server.Load(); s != nil {
		servers := s.configuration()
		for _, srv := range servers {
			if srv.ID == id {
				return srv.Address, nil
			}
		}
	}
	return "", fmt.Errorf("no address is known for raft server %q", id)
}

// lookup returns the newest known data about a Raft server, from the state machine or from its own answers.
func (m *Meta) lookup(id raft.ServerID) (peer, bool) {
	heard, ok := m.book.byServer(string(id))
	node, known := m.machine.State().Node(raftdb.ServerName(id))
	if known && node.RaftID == string(id) && (!ok || node.Incarnation > heard.Incarnation) {
		return peerOf(node), true
	}
	return heard, ok
}

func peerOf(node *fsm.Node) peer {
	return peer{
		Name: node.Name, Storage: node.Storage.String(), ServerID: node.RaftID,
		Incarnation: node.Incarnation, Registered: node.Incarnation, Boot: node.BootNonce.String(), Addresses: node.Addresses,
	}
}

var _ raft.StreamLayer = (*layer)(nil)
var _ raft.ServerAddressProvider = (*Meta)(nil)
