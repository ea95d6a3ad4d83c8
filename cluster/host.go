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

// withFaults routes the files and the dials of a node that allows drills through its faults.
func (c *Config) withFaults() {
	if c.Host.Faults == nil {
		return
	}
	f := &faults{network: c.Host.Faults}
	c.faults = f
	if c.Host.Dialer == nil {
		c.Host.Dialer = &net.Dialer{}
	}
	c.FS, c.Host.Dialer = f.disk.FS(c.FS), f.network.Dialer(c.Host.Dialer)
}

// SlowDisk returns a function that makes each sync of this node take longer by delay, for length.
func (n *Node) SlowDisk(delay, length time.Duration) (start func(), err error) {
	f := n.cfg.faults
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
func (n *Node) CutOff(length time.Duration) (start func(), err error) {
	f := n.cfg.faults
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

// Host lets a test run a Node in virtual time, and a drill inject faults. A nil field selects the operating system's.
type Host struct {
	// Clock is monotonic.
	Clock func() time.Duration
	// Listener and Dialer are the peer network. The node closes the listener.
	Listener net.Listener
	Dialer   transport.NetDialer
	// Faults lets SlowDisk and CutOff work. Without it, nothing stands between the node and its files and sockets.
	Faults *selffault.Network
}

func (h Host) listen(addr string, opt transport.Options) (mux *transport.Mux, err error) {
	if h.Listener == nil && h.Faults == nil {
		return transport.Listen(addr, opt)
	}
	ln := h.Listener
	if ln == nil {
		if ln, err = net.Listen("tcp", addr); err != nil {
			return nil, err
		}
	}
	if h.Faults != nil {
		ln = h.Faults.Listener(ln)
	}
	if mux, err = transport.Serve(ln, opt); err != nil {
		_ = ln.Close() // err is the one to report
	}
	return mux, err
}
