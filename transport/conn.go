package transport

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/socket"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// kind is the use of a connection.
type kind uint8

const (
	kindPending kind = iota
	kindHTTP
	kindRaft
	kindStream
)

// conn is a connection. Its set contains it until it is closed.
type conn struct {
	net.Conn
	// raw is the connection under TLS, or Conn itself.
	raw net.Conn
	set *connSet
	// name is the node name in the peer's certificate; empty without TLS.
	name vtop.NodeName

	once sync.Once
	err  error

	// under set.mu
	kind kind
	// from and access are those of the last call or of the stream, for Mux.Recheck and Client.CloseEnded. access is 0
	// before the first call.
	from    Caller
	access  Access
	pending *list.Element
}

// Close closes the connection and removes it from its set. It is safe to call twice.
func (c *conn) Close() error {
	c.once.Do(func() {
		c.set.forget(c)
		// Close the connection below TLS: sending a TLS close alert to a peer that reads nothing would block for seconds.
		c.err = c.raw.Close()
	})
	return c.err
}

// secure makes the handshake of t, which wraps c.raw. Afterwards c uses t, and knows the name of its peer.
func (c *conn) secure(ctx context.Context, t *tls.Conn) error {
	if err := t.HandshakeContext(ctx); err != nil {
		return err
	}
	subject, err := tlsid.SubjectOf(t.ConnectionState())
	c.Conn, c.name = t, subject.Name
	return err
}

// connSet contains all connections of one Mux or Dialer, so that closing it closes all of them.
type connSet struct {
	max, maxPending int

	mu      sync.Mutex
	all     map[*conn]struct{}
	pending *list.List // oldest first
	closed  bool
}

func newConnSet(maxConns, maxPending int) *connSet {
	return &connSet{max: maxConns, maxPending: maxPending, all: map[*conn]struct{}{}, pending: list.New()}
}

// add adds a new connection as pending. If the set is closed or full, it closes raw and returns nil. If too many
// connections are pending, it closes the oldest of them.
func (s *connSet) add(raw net.Conn) *conn {
	raw = socket.Direct(raw)
	c := &conn{Conn: raw, raw: raw, set: s}
	s.mu.Lock()
	if s.closed || len(s.all) >= s.max {
		s.mu.Unlock()
		_ = raw.Close() // nothing was sent on it
		return nil
	}
	var victim *conn
	if s.pending.Len() >= s.maxPending {
		victim, _ = s.pending.Front().Value.(*conn)
	}
	s.all[c] = struct{}{}
	c.pending = s.pending.PushBack(c)
	s.mu.Unlock()
	if victim != nil {
		_ = victim.Close() // the peer has not identified itself
	}
	return c
}

// setKind sets the use of c, which is no longer pending.
func (s *connSet) setKind(c *conn, k kind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.kind = k
	s.unpend(c)
}

// note records the caller that uses c, and its access. Call it before deciding whether to allow that access. Then, if
// a node is removed at the same time, either Recheck finds the note, or the decision already sees the removal.
func (s *connSet) note(c *conn, from Caller, a Access) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.from, c.access = from, a
}

// noted is a connection with its caller.
type noted struct {
	conn   *conn
	from   Caller
	access Access
}

func (s *connSet) noted() (out []noted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.all {
		if c.access != 0 {
			out = append(out, noted{c, c.from, c.access})
		}
	}
	return out
}

func (s *connSet) unpend(c *conn) {
	if c.pending != nil {
		s.pending.Remove(c.pending)
		c.pending = nil
	}
}

func (s *connSet) forget(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, c)
	s.unpend(c)
}

// closeKind closes all connections of one kind.
func (s *connSet) closeKind(k kind) {
	s.closeIf(func(c *conn) bool { return c.kind == k })
}

// close closes all connections and accepts no new ones.
func (s *connSet) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.closeIf(func(*conn) bool { return true })
}

func (s *connSet) closeIf(match func(*conn) bool) {
	s.mu.Lock()
	var victims []*conn
	for c := range s.all {
		if match(c) {
			victims = append(victims, c)
		}
	}
	s.mu.Unlock()
	for _, c := range victims {
		_ = c.Close() // the goroutine that uses it gets the error
	}
}

// deadline sets a deadline for reading and writing; zero means none. It ignores the error: if the connection is
// broken, the next read reports that.
func deadline(c net.Conn, t time.Time) { _ = c.SetDeadline(t) }

// brokenError converts the error of a broken connection to vtop.ErrClosed or ErrCut.
func brokenError(what string, err error) error {
	if errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("%s: %w", what, vtop.ErrClosed)
	}
	return fmt.Errorf("%s: %w: %w", what, ErrCut, err)
}
