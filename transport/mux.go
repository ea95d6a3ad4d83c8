package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/wait"
)

// Mux is the peer port of a node. It accepts connections immediately. It refuses calls, segment requests and streams
// until their handlers are registered. Raft connections wait a few seconds for RaftLayer.Accept.
type Mux struct {
	opt   Options
	log   hclog.Logger
	ln    net.Listener
	tls   *tls.Config
	conns *connSet
	raft  *RaftLayer
	http  *http.Server
	rpc   *handoff

	calls atomic.Int64
	// transfers is the number of segment requests in progress.
	transfers atomic.Int64
	strangers *loglimit.ByAddress // for log lines that remote hosts cause

	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	once   sync.Once

	mu       sync.Mutex
	streams  map[Purpose]func(context.Context, *Stream)
	answers  map[*Method]answerer
	segments SegmentHandler
}

// Listen opens the peer port at addr (host:port).
func Listen(addr string, opt Options) (*Mux, error) {
	if _, err := opt.withDefaults(); err != nil {
		return nil, err
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("peer port: %w", err)
	}
	return Serve(ln, opt)
}

// Serve is Listen for an existing listener of any network. The Mux closes it.
func Serve(ln net.Listener, opt Options) (*Mux, error) {
	dialer, err := NewDialer(opt)
	if err != nil {
		return nil, err
	}
	opt = dialer.opt // with defaults
	m := &Mux{
		opt: opt, log: opt.Log.Named("peer"), ln: ln,
		conns:   newConnSet(opt.MaxConns, opt.MaxPending),
		rpc:     newHandoff(ln.Addr()),
		streams: map[Purpose]func(context.Context, *Stream){},
		answers: map[*Method]answerer{},

		strangers: loglimit.New(opt.Log.Named("peer")),
	}
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	if opt.TLS != nil {
		m.tls = opt.TLS.ServerConfig([]tlsid.Role{tlsid.Node}, alpnRaft, alpnStream, alpnHTTP)
	}
	m.raft = &RaftLayer{accepted: newHandoff(ln.Addr()), conns: m.conns, dialer: dialer}
	m.http = m.newHTTPServer()
	m.wg.Go(m.serveHTTP)
	m.wg.Go(m.accept)
	return m, nil
}

// Addr is the local address of the port, not the advertised one.
func (m *Mux) Addr() net.Addr { return m.ln.Addr() }

// HandleSegments registers the source of sealed segments.
func (m *Mux) HandleSegments(h SegmentHandler) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.segments = h
}

// HandleStream registers the function that serves streams of one purpose, each in its own goroutine. The stream is
// closed when serve returns. Close ends the context of serve and waits for it to return. Streams without a registered
// function are refused with vtop.ErrNotReady.
func (m *Mux) HandleStream(p Purpose, serve func(ctx context.Context, s *Stream)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.streams[p] = serve
}

// Raft returns the part of the port for Raft.
func (m *Mux) Raft() *RaftLayer { return m.raft }

// Recheck closes the connections of callers that Options.Admit no longer accepts. They get the reason when they
// connect again. Call it after a node was removed.
func (m *Mux) Recheck() {
	for _, c := range m.conns.noted() {
		if err := m.checkMembership(c.from, c.access); err != nil {
			m.reject("connection closed", c.conn.RemoteAddr(), err, "node", c.from.Name)
			_ = c.conn.Close() // refused
		}
	}
}

// Close stops accepting, closes all connections, including Raft's, and waits for the goroutines that served them. The
// contexts of running calls end. It is safe to call twice.
func (m *Mux) Close() (err error) {
	m.once.Do(func() {
		m.cancel(vtop.ErrClosed)
		err = errors.Join(m.ln.Close(), m.raft.Close(), m.http.Close())
		m.rpc.close()
		m.conns.close()
		m.wg.Wait()
		m.strangers.Close()
	})
	return err
}

// reject logs a connection or call that was refused.
func (m *Mux) reject(what string, from net.Addr, err error, args ...any) {
	args = append(args, "error", err)
	if errors.Is(err, io.EOF) { // a port scan, or a load balancer's health check
		m.log.Debug(what, append(args, "remote", from)...)
		return
	}
	m.strangers.Log(hclog.Info, from.String(), what, args...)
}

// accept starts a goroutine for each connection immediately, so that no peer can delay the next connection.
func (m *Mux) accept() {
	pause := wait.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		raw, err := m.ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || m.ctx.Err() != nil {
				return
			}
			// The process may have no file descriptors left. Accept works again when connections end.
			m.log.Warn("cannot accept connections", "error", err)
			if pause.Sleep(m.ctx) != nil {
				return
			}
			continue
		}
		pause.Reset()
		c := m.conns.add(raw)
		if c == nil {
			continue
		}
		m.wg.Go(func() {
			if err := m.dispatch(c); err != nil {
				m.reject("connection refused", raw.RemoteAddr(), err)
				_ = c.Close() // refused
			}
		})
	}
}

// dispatch detects the kind of a connection, checks the peer, and passes the connection on. If it returns an error,
// the caller closes the connection.
func (m *Mux) dispatch(c *conn) error {
	deadline(c, time.Now().Add(HandshakeTimeout))
	proto, err := m.secure(c)
	if err != nil {
		return err
	}
	if proto == alpnHTTP {
		return m.admitHTTP(c, nil)
	}
	var first [preambleSize]byte
	if _, err := io.ReadFull(c, first[:]); err != nil {
		return fmt.Errorf("read preamble: %w", err)
	}
	switch got := string(first[:]); {
	case got == preambleRaft && proto != alpnStream:
		return m.greet(c, kindRaft)
	case got == preambleStream && proto != alpnRaft:
		return m.greet(c, kindStream)
	case proto != "":
		return refusef(ErrInvalid, "the connection negotiated protocol %s, but began with %q", proto, first)
	case first[0] == tlsHandshake:
		return refusef(ErrInvalid, "the peer uses TLS, but this node's peer port does not: set --tls-* on all nodes")
	}
	return m.admitHTTP(c, first[:])
}

// secure makes the TLS handshake and returns the negotiated protocol; "" without TLS.
func (m *Mux) secure(c *conn) (string, error) {
	if m.tls == nil {
		return "", nil
	}
	t := tls.Server(c.raw, m.tls)
	ctx, cancel := context.WithTimeout(m.ctx, HandshakeTimeout)
	defer cancel()
	if err := c.secure(ctx, t); err != nil {
		m.refusedHandshake(c, err)
		return "", fmt.Errorf("tls handshake: %w", tlsid.Named(err))
	}
	return cmp.Or(t.ConnectionState().NegotiatedProtocol, alpnHTTP), nil
}

func (m *Mux) admitHTTP(c *conn, first []byte) error {
	deadline(c, time.Time{})
	m.conns.setKind(c, kindHTTP)
	rc := &rpcConn{Conn: c, under: c, end: sync.OnceFunc(m.wg.Done)}
	if len(first) > 0 {
		rc.Conn = &prefixConn{Conn: c, prefix: first}
	}
	m.wg.Add(1) // until the HTTP server has closed it
	err := m.rpc.give(m.ctx, rc)
	if err != nil {
		rc.end()
	}
	return err
}

// checkPurpose refuses a purpose that this node does not serve on a connection of kind k. For a stream, it returns the
// function that serves it.
func (m *Mux) checkPurpose(k kind, purpose Purpose) (func(context.Context, *Stream), error) {
	m.mu.Lock()
	serve := m.streams[purpose]
	m.mu.Unlock()
	switch _, known := accessOf[purpose]; {
	case (k == kindRaft) != (purpose == peerpb.Purpose_PURPOSE_RAFT):
		return nil, refusef(ErrInvalid, "purpose %s is not allowed on this kind of connection", purpose)
	case !known:
		return nil, refusef(ErrUnimplemented, "node %q does not serve %s", m.opt.Self().Name, purpose)
	case k == kindStream && serve == nil:
		return nil, refusef(vtop.ErrNotReady, "node %q does not serve %s streams yet", m.opt.Self().Name, purpose)
	}
	return serve, nil
}

// greet reads the hello of a Raft connection or a stream, and replies. It then passes an accepted connection to Raft,
// or serves the stream.
func (m *Mux) greet(c *conn, k kind) error {
	h := new(peerpb.Hello)
	if err := readMessage(c, h); err != nil {
		return fmt.Errorf("read hello: %w", err)
	}
	from, err := m.admit(c, h, cmp.Or(accessOf[h.GetPurpose()], AccessAny)) // checkPurpose refuses an unknown purpose
	var serve func(context.Context, *Stream)
	if err == nil {
		serve, err = m.checkPurpose(k, h.GetPurpose())
	}
	if werr := writeMessage(c, "", replyOf(m.opt.Self(), err)); err == nil && werr != nil {
		err = fmt.Errorf("reply to hello: %w", werr)
	}
	if err != nil {
		return err
	}
	deadline(c, time.Time{})
	m.conns.setKind(c, k)
	if k == kindRaft {
		return m.raft.accepted.give(m.ctx, c)
	}
	s := newStream(c, from)
	defer func() { _ = s.Close() }() // serve no longer uses it
	serve(m.ctx, s)
	return nil
}

// handoff is a net.Listener that returns connections from give.
type handoff struct {
	addr net.Addr
	ch   chan net.Conn
	done chan struct{}
	once sync.Once
}

func newHandoff(addr net.Addr) *handoff {
	return &handoff{addr: addr, ch: make(chan net.Conn), done: make(chan struct{})}
}

// give waits until Accept returns c, for HandshakeTimeout at most.
func (h *handoff) give(ctx context.Context, c net.Conn) error {
	wait := time.NewTimer(HandshakeTimeout)
	defer wait.Stop()
	select {
	case h.ch <- c:
		select {
		case <-h.done: // accepted while closing: close may have missed this connection
			return vtop.ErrClosed
		default:
			return nil
		}
	case <-h.done:
		return vtop.ErrClosed
	case <-ctx.Done():
		return vtop.ErrClosed
	case <-wait.C:
		return refusef(vtop.ErrNotReady, "the connection was not accepted within %s", HandshakeTimeout)
	}
}

// Accept implements net.Listener.
func (h *handoff) Accept() (net.Conn, error) {
	select {
	case c := <-h.ch:
		return c, nil
	case <-h.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *handoff) Close() error {
	h.close()
	return nil
}

func (h *handoff) close() { h.once.Do(func() { close(h.done) }) }

// Addr implements net.Listener.
func (h *handoff) Addr() net.Addr { return h.addr }
