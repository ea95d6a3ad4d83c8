package kafka

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// outlet is a socket whose blocked write can be interrupted without breaking the connection. It lies below TLS,
// because TLS cannot continue after a failed write.
//
// An interrupted write keeps a few of the remaining bytes as the backlog. Writing the backlog then waits for the
// client, while the caller holds no other memory.
type outlet struct {
	net.Conn
	interrupted atomic.Bool
	recall      func() // interrupt, allocated once

	mu      sync.Mutex // TLS also writes from the reader goroutine
	backlog []byte
}

// backlogBytes is the most that one TLS record holds.
const backlogBytes = 16 << 10

// interrupt makes the current write return early. Call drain before writing again.
func (o *outlet) interrupt() {
	o.interrupted.Store(true)
	o.Conn.SetWriteDeadline(time.Unix(1, 0))
}

// Write accepts all of p. If it is interrupted, the rest of p becomes the backlog.
func (o *outlet) Write(p []byte) (int, error) { return o.write(p, len(p)) }

// write accepts what the socket takes, and after an interruption up to keep more bytes.
func (o *outlet) write(p []byte, keep int) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.backlog) == 0 {
		if n, err = o.Conn.Write(p); !errors.Is(err, os.ErrDeadlineExceeded) || !o.interrupted.Load() {
			return n, err
		}
	}
	keep = min(keep, len(p)-n)
	o.backlog = append(o.backlog, p[n:n+keep]...)
	return n + keep, nil
}

// drain ends an interruption, and writes the backlog. interrupt must not be called at the same time.
func (o *outlet) drain(deadline time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.Conn.SetWriteDeadline(deadline)
	o.interrupted.Store(false)
	if len(o.backlog) == 0 {
		return nil
	}
	_, err := o.Conn.Write(o.backlog)
	o.backlog = nil
	return err
}

// offer writes p until the budget recalls the memory of p, and returns the number of bytes that were accepted.
func (c *conn) offer(p []byte, memory *claim, deadline time.Time) (n int, err error) {
	c.socket.SetWriteDeadline(deadline)
	memory.expose(c.socket.recall)
	defer memory.secure()
	if c.nc == net.Conn(c.socket) {
		n, err = c.socket.write(p, backlogBytes)
	}
	for n < len(p) && err == nil && !c.socket.interrupted.Load() { // through TLS
		var more int
		more, err = c.nc.Write(p[n:min(n+backlogBytes, len(p))])
		n += more
	}
	c.server.metrics.bytesOut.Add(float64(n))
	return n, err
}
