package selffault

import (
	"bytes"
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// conn is a connection of a Network.
type conn struct {
	net.Conn
	network *Network

	// reading is held during Read, and guards held and heldErr: the result of a read that ended during a cut.
	reading sync.Mutex
	held    []byte
	heldErr error

	mu              sync.Mutex
	readBy, writeBy time.Time
	closed          bool
	// changed is closed when one of the three fields above changes. It is nil while no call waits.
	changed chan struct{}
}

func newConn(inner net.Conn, n *Network) *conn {
	n.adopt(inner)
	return &conn{Conn: inner, network: n}
}

// Unwrap lets socket.TCP find the socket.
func (c *conn) Unwrap() net.Conn { return c.Conn }

// Read holds back what arrives during a cut, also for a call that was already waiting when the cut began.
func (c *conn) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	for len(c.held) == 0 && c.heldErr == nil && len(p) > 0 {
		if err := c.awaitNetwork("read", &c.readBy); err != nil {
			return 0, err
		}
		n, err := c.Conn.Read(p)
		if c.network.cut.Load() == nil {
			return n, err
		}
		if c.held = bytes.Clone(p[:n]); !errors.Is(err, os.ErrDeadlineExceeded) {
			c.heldErr = err
		}
	}
	if err := c.awaitNetwork("read", &c.readBy); err != nil {
		return 0, err
	}
	n := copy(p, c.held)
	if c.held = c.held[n:]; n > 0 {
		return n, nil
	}
	return 0, c.heldErr
}

// Write waits during a cut, as it does when the socket's buffer is full.
func (c *conn) Write(p []byte) (int, error) {
	if err := c.awaitNetwork("write", &c.writeBy); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// CloseWrite does nothing during a cut. The peer then notices the end after Close.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && c.network.cut.Load() == nil {
		return half.CloseWrite()
	}
	return nil
}

// awaitNetwork returns nil when the network is connected, or the error of a closed connection or an expired deadline.
func (c *conn) awaitNetwork(op string, deadline *time.Time) error {
	for {
		cut := c.network.cut.Load()
		if cut == nil {
			return nil
		}
		c.mu.Lock()
		if c.changed == nil {
			c.changed = make(chan struct{})
		}
		by, closed, changed := *deadline, c.closed, c.changed
		c.mu.Unlock()
		if closed {
			return c.opError(op, net.ErrClosed)
		}
		var expired <-chan time.Time
		if !by.IsZero() {
			expired = time.After(time.Until(by))
		}
		select {
		case <-cut.over:
		case <-changed:
		case <-expired:
			return c.opError(op, os.ErrDeadlineExceeded)
		}
	}
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// update makes a change unless the connection is closed, and wakes the calls that wait for the network.
func (c *conn) update(change func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
	return change()
}

func (c *conn) Close() error {
	return c.update(func() error {
		c.closed = true
		return c.network.closeSilently(c.Conn)
	})
}

func (c *conn) SetDeadline(t time.Time) error {
	return c.update(func() error {
		c.readBy, c.writeBy = t, t
		return c.Conn.SetDeadline(t)
	})
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.update(func() error {
		c.readBy = t
		return c.Conn.SetReadDeadline(t)
	})
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.update(func() error {
		c.writeBy = t
		return c.Conn.SetWriteDeadline(t)
	})
}
