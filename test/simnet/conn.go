package simnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// chunk is the data of one Write.
type chunk struct {
	data     []byte
	sent, at time.Time
}

// pipe is one direction of a connection. Chunks arrive in order, each after its delay, unless the direction is cut.
// Writes never block, because writers may hold locks; the protocols above limit the data in flight.
type pipe struct {
	net      *Network
	from, to string

	mu    sync.Mutex
	queue []chunk
	last  time.Time // when the last chunk, or the end, is due
	ended bool
	reset bool
	wake  chan struct{}
}

func newPipe(n *Network, from, to string) *pipe {
	return &pipe{net: n, from: from, to: to, wake: make(chan struct{}, 1)}
}

// poke wakes the reader.
func (p *pipe) poke() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

func (p *pipe) send(b []byte, end bool) {
	d := p.net.Delay(p.from, p.to)
	p.mu.Lock()
	now := time.Now()
	if at := now.Add(d); at.After(p.last) {
		p.last = at
	}
	if len(b) > 0 {
		p.queue = append(p.queue, chunk{append([]byte(nil), b...), now, p.last})
	}
	p.ended = p.ended || end
	p.mu.Unlock()
	p.poke()
}

// breakOff makes the reader fail.
func (p *pipe) breakOff() {
	p.mu.Lock()
	p.reset = true
	p.mu.Unlock()
	p.poke()
}

// take reads the bytes that have arrived. If none have, it returns when to retry; the zero time means after a poke.
func (p *pipe) take(b []byte) (n int, again time.Time, err error) {
	open, _ := p.net.Passes(p.from, p.to)
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	switch {
	case p.reset:
		return 0, again, syscall.ECONNRESET
	case len(p.queue) > 0 && !open:
		limit := p.queue[0].sent.Add(tcpTimeout)
		if now.Before(limit) {
			return 0, limit, nil
		}
		p.reset = true
		return 0, again, syscall.ETIMEDOUT
	case len(p.queue) > 0 && p.queue[0].at.After(now):
		return 0, p.queue[0].at, nil
	case len(p.queue) > 0:
		n = copy(b, p.queue[0].data)
		if p.queue[0].data = p.queue[0].data[n:]; len(p.queue[0].data) == 0 {
			p.queue = p.queue[1:]
		}
		return n, again, nil
	case p.ended && !open:
		return 0, again, nil
	case p.ended && p.last.After(now):
		return 0, p.last, nil
	case p.ended:
		return 0, again, io.EOF
	}
	return 0, again, nil
}

// conn is one end of a connection.
type conn struct {
	in, out *pipe
	owner   Process // of this end
	other   *conn

	closed   atomic.Bool
	deadline atomic.Int64 // of reads, Unix nanoseconds; 0: none
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	for {
		if c.closed.Load() {
			return 0, net.ErrClosed
		}
		c.refused()
		n, again, err := c.in.take(b)
		if n > 0 || err != nil {
			if errors.Is(err, syscall.ETIMEDOUT) {
				c.out.breakOff()
			}
			return n, err
		}
		if d := c.deadline.Load(); d != 0 {
			at := time.Unix(0, d)
			if !time.Now().Before(at) {
				return 0, os.ErrDeadlineExceeded
			}
			if again.IsZero() || at.Before(again) {
				again = at
			}
		}
		if again.IsZero() {
			<-c.in.wake
			continue
		}
		t := time.NewTimer(time.Until(again))
		select {
		case <-c.in.wake:
		case <-t.C:
		}
		t.Stop()
	}
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	c.out.mu.Lock()
	reset := c.out.reset
	c.out.mu.Unlock()
	if reset {
		return 0, syscall.ECONNRESET
	}
	if !c.owner.Dead() { // a dead process sends nothing
		c.out.send(b, false)
		c.refused()
	}
	return len(b), nil
}

// refused resets the connection if data is in flight to a closed end whose host can respond.
func (c *conn) refused() {
	if !c.other.closed.Load() || !c.in.net.Connected(c.out.from, c.out.to) {
		return
	}
	c.out.mu.Lock()
	unread := len(c.out.queue) > 0
	c.out.mu.Unlock()
	if unread {
		c.in.breakOff()
		c.out.breakOff()
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	if c.closed.CompareAndSwap(false, true) {
		if !c.owner.Dead() {
			c.out.send(nil, true)
		}
		c.in.poke()
	}
	return nil
}

// die closes the connection of a killed process. After a power cut, the other end is not notified.
func (c *conn) die(power bool) {
	if c.closed.CompareAndSwap(false, true) {
		if !power {
			c.out.send(nil, true)
		}
		c.in.poke()
	}
}

type address string

func (address) Network() string  { return "sim" }
func (a address) String() string { return string(a) }

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return address(c.out.from) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return address(c.out.to) }

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	d := int64(0)
	if !t.IsZero() {
		d = t.UnixNano()
	}
	c.deadline.Store(d)
	c.in.poke()
	return nil
}

// SetWriteDeadline implements net.Conn: writes never wait.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// listener is the port of one process.
type listener struct {
	owner Process
	ch    chan *conn
	done  chan struct{}
	once  sync.Once
}

// Listen opens the port of a process. A later process of the same host takes it over.
func (n *Network) Listen(p Process) net.Listener {
	ln := &listener{owner: p, ch: make(chan *conn, 64), done: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[p.Host()] = ln
	return ln
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ch:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return address(l.owner.Host()) }

func (l *listener) open() bool {
	select {
	case <-l.done:
		return false
	default:
		return !l.owner.Dead()
	}
}

// Dial connects a process to a host. While the network between them is cut, it blocks until ctx ends.
func (n *Network) Dial(ctx context.Context, p Process, to string) (net.Conn, error) {
	from := p.Host()
	for _, w := range []Way{{from, to}, {to, from}} {
		if err := n.await(ctx, w.From, w.To); err != nil {
			return nil, err
		}
		if err := Sleep(ctx, n.Delay(w.From, w.To)); err != nil {
			return nil, err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	ln := n.ports[to]
	if p.Dead() {
		return nil, net.ErrClosed
	}
	if ln == nil || !ln.open() {
		return nil, &net.OpError{Op: "dial", Net: "sim", Addr: address(to), Err: syscall.ECONNREFUSED}
	}
	there, back := newPipe(n, from, to), newPipe(n, to, from)
	mine, other := &conn{in: back, out: there, owner: p}, &conn{in: there, out: back, owner: ln.owner}
	mine.other, other.other = other, mine
	select {
	case ln.ch <- other:
	default:
		return nil, &net.OpError{Op: "dial", Net: "sim", Addr: address(to), Err: syscall.ECONNREFUSED}
	}
	n.conns = append(n.conns, mine, other)
	return mine, nil
}

// Sever closes all connections of a process that was killed or, if power is set, lost power.
func (n *Network) Sever(p Process, power bool) {
	n.mu.Lock()
	all := append([]*conn(nil), n.conns...)
	n.mu.Unlock()
	for _, c := range all {
		if c.owner == p {
			c.die(power)
		}
	}
}
