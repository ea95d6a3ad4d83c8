package adminapi

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// defaultConnections is the limit of a Listener until LimitConnections changes it.
const defaultConnections = 1024

// LimitConnections sets how many connections may be open, so that they cannot use up the files of the process. A
// further one replaces the connection that has been without a request for longest, or is closed if all are busy.
func (l *Listener) LimitConnections(n int) {
	l.conns.mu.Lock()
	defer l.conns.mu.Unlock()
	l.conns.limit = n
}

// connLimit follows the states of the connections of an http.Server.
type connLimit struct {
	mu    sync.Mutex
	limit int
	open  map[net.Conn]*list.Element // the place in idle, or nil during a request
	idle  list.List                  // of net.Conn, oldest first
}

func (c *connLimit) changed(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.open[conn]; !known && state != http.StateNew {
		return // it was replaced
	}
	c.forgetLocked(conn)
	switch state {
	case http.StateNew, http.StateIdle:
		c.open[conn] = c.idle.PushBack(conn)
	case http.StateActive:
		c.open[conn] = nil
	}
	if state == http.StateNew && len(c.open) > c.limit {
		oldest := c.idle.Front().Value.(net.Conn)
		c.forgetLocked(oldest)
		if secure, ok := oldest.(*tls.Conn); ok {
			oldest = secure.NetConn() // closing TLS would wait for the client
		}
		_ = oldest.Close()
	}
}

func (c *connLimit) forgetLocked(conn net.Conn) {
	if place := c.open[conn]; place != nil {
		c.idle.Remove(place)
	}
	delete(c.open, conn)
}
