package cluster

import (
	"net"
	"time"

	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/transport"
)

// host has the monotonic clock and the peer network of a Node. A nil field selects that of the operating system.
type host struct {
	clock    func() time.Duration
	listener net.Listener
	dialer   transport.NetDialer
}

// SetHost replaces the monotonic clock and the peer network, so that a test can run a Node in virtual time. The node
// closes the listener.
func (c *Config) SetHost(_ inside.Key, clock func() time.Duration, listener net.Listener, dialer transport.NetDialer) {
	c.host = host{clock, listener, dialer}
}

func (h host) listen(addr string, opt transport.Options) (*transport.Mux, error) {
	if h.listener != nil {
		return transport.Serve(h.listener, opt)
	}
	return transport.Listen(addr, opt)
}
