package cluster

import (
	"net"
	"time"

	"github.com/vtop-log/vtop/transport"
)

// host has the monotonic clock and the peer network of a Node. A nil field selects that of the operating system.
type host struct {
	clock    func() time.Duration
	listener net.Listener
	dialer   transport.NetDialer
	// faults is nil unless the node allows drills.
	faults *faults
}

// SetHost replaces the monotonic clock and the peer network, so that a test can run a Node in virtual time. The node
// closes the listener.
func (c configInside) SetHost(clock func() time.Duration, listener net.Listener, dialer transport.NetDialer) {
	c.host.clock, c.host.listener, c.host.dialer = clock, listener, dialer
}

func (h host) listen(addr string, opt transport.Options) (mux *transport.Mux, err error) {
	if h.listener == nil && h.faults == nil {
		return transport.Listen(addr, opt)
	}
	ln := h.listener
	if ln == nil {
		if ln, err = net.Listen("tcp", addr); err != nil {
			return nil, err
		}
	}
	if h.faults != nil {
		ln = h.faults.network.Listener(ln)
	}
	if mux, err = transport.Serve(ln, opt); err != nil {
		_ = ln.Close() // err is the one to report
	}
	return mux, err
}
