package cluster

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/selffault"
	"github.com/vtop-log/vtop/transport"
)

// faults are those that a drill can inject into a running node.
type faults struct {
	disk    selffault.Disk
	network *selffault.Network
}

// syncsPerStall is how many slow syncs must fit into DiskStallLimit. The watchdog times operations with several syncs,
// and a drill must not make it end the process.
const syncsPerStall = 5

var errNoFaults = errors.New("the node was started without support for this fault")

// AllowDrills lets SlowDisk and CutOff work. Without it, nothing stands between the node and its files and sockets.
func (c configInside) AllowDrills() { c.UseNetwork(new(selffault.Network)) }

// UseNetwork is AllowDrills for a caller that injects faults into the peer network itself.
func (c configInside) UseNetwork(network *selffault.Network) {
	c.host.faults = &faults{network: network}
}

// withFaults routes the files and the dials of a node that allows drills through its faults.
func (c *Config) withFaults() {
	f := c.host.faults
	if f == nil {
		return
	}
	if c.host.dialer == nil {
		c.host.dialer = &net.Dialer{}
	}
	c.FS, c.host.dialer = f.disk.FS(c.FS), f.network.Dialer(c.host.dialer)
}

// SlowDisk returns a function that makes each sync of this node take longer by delay, for length.
func (n nodeInside) SlowDisk(delay, length time.Duration) (start func(), err error) {
	f := n.cfg.host.faults
	if f == nil {
		return nil, errNoFaults
	}
	if most := n.cfg.DiskStallLimit / syncsPerStall; delay > most {
		return nil, fmt.Errorf("a delay of %s for each sync could reach its --disk-stall-limit of %s: use at most %s",
			delay, n.cfg.DiskStallLimit, most)
	}
	return func() { f.disk.Slow(delay, length) }, nil
}

// CutOff returns a function that silences the peer connections of this node, in both directions, for length.
func (n nodeInside) CutOff(length time.Duration) (start func(), err error) {
	f := n.cfg.host.faults
	if f == nil {
		return nil, errNoFaults
	}
	return func() { f.network.Cut(length) }, nil
}

// end lets a closing node finish its writes and close its sockets. f may be nil.
func (f *faults) end() {
	if f != nil {
		f.disk.Slow(0, 0)
		f.network.Reconnect()
	}
}

// HasReplica reports whether this node's disk has a replica of r.
func (n *Node) HasReplica(r vtop.Range) bool { return n.store.Has(r) }

// WipeReplica simulates the accidental loss of this node's replica of r. The caller must end the process immediately.
// After the restart the replica is reported as lost, stops voting (I10) and is rebuilt.
func (n *Node) WipeReplica(r vtop.Range) error {
	if err := n.store.Wipe(r); err != nil {
		return fmt.Errorf("wipe replica of %s: %w", n.State().RangeName(r), err)
	}
	return nil
}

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
