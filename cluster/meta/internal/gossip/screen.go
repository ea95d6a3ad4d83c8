package gossip

import (
	"bufio"
	"bytes"
	"fmt"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/semaphore"
)

// maxHeldBytes limits the messages of all open connections together. A message that does not fit is refused, and the
// next push/pull repeats its contents.
const maxHeldBytes = 4 * maxStreamBytes

// screen is a transport that passes only admitted messages to memberlist. memberlist panics on some malformed messages,
// in goroutines that no recover of ours can reach, and allocates without a limit for others.
type screen struct {
	memberlist.Transport
	admission admission
	// labelHeader starts each packet and each incoming connection of this cluster. memberlist discards all others
	// before it decodes them.
	labelHeader []byte
	log         *log.Logger
	memory      *semaphore.Weighted

	packets chan *memberlist.Packet
	streams chan net.Conn
	// After stopping is closed, the loops discard what arrives, because the inner transport cannot stop while it waits
	// to deliver something. They end when stopped is closed.
	stopping, stopped chan struct{}
	loops             sync.WaitGroup
	stop              sync.Once
}

// newScreen wraps inner, or else sockets on mc's address. The caller must call Shutdown.
func newScreen(mc *memberlist.Config, inner memberlist.Transport) (*screen, error) {
	header, err := memberlist.AddLabelHeaderToPacket(nil, mc.Label)
	if err == nil && inner == nil {
		inner, err = listen(mc)
	}
	if err != nil {
		return nil, err
	}
	s := &screen{
		Transport: inner, admission: admission{label: mc.Label, keys: mc.Keyring}, labelHeader: header, log: mc.Logger,
		memory:  semaphore.NewWeighted(maxHeldBytes),
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		stopping: make(chan struct{}), stopped: make(chan struct{}),
	}
	s.loops.Go(s.forwardPackets)
	s.loops.Go(s.forwardStreams)
	return s, nil
}

// listen opens the TCP and UDP sockets. If mc's port is 0, it stores the chosen port in mc.
func listen(mc *memberlist.Config) (sockets *memberlist.NetTransport, err error) {
	cfg := &memberlist.NetTransportConfig{BindAddrs: []string{mc.BindAddr}, BindPort: mc.BindPort, Logger: mc.Logger}
	if mc.BindPort != 0 {
		return memberlist.NewNetTransport(cfg)
	}
	for range 10 { // the kernel chooses a free TCP port, which may be in use for UDP
		if sockets, err = memberlist.NewNetTransport(cfg); err == nil {
			mc.BindPort, mc.AdvertisePort = sockets.GetAutoBindPort(), sockets.GetAutoBindPort()
			break
		}
	}
	return sockets, err
}

func (s *screen) forwardPackets() {
	for {
		select {
		case <-s.stopped:
			return
		case p := <-s.Transport.PacketCh():
			if body, ours := bytes.CutPrefix(p.Buf, s.labelHeader); ours {
				if err := s.admission.checkPacket(body); err != nil {
					s.log.Printf("[ERR] refused a packet: %v %s", err, memberlist.LogAddress(p.From))
					continue
				}
			}
			select {
			case s.packets <- p:
			case <-s.stopping:
			}
		}
	}
}

func (s *screen) forwardStreams() {
	for {
		select {
		case <-s.stopped:
			return
		case conn := <-s.Transport.StreamCh():
			select {
			case s.streams <- &screenedConn{Conn: conn, screen: s, labelLeft: len(s.labelHeader)}:
			case <-s.stopping:
				_ = conn.Close()
			}
		}
	}
}

// PacketCh implements memberlist.Transport.
func (s *screen) PacketCh() <-chan *memberlist.Packet { return s.packets }

// StreamCh implements memberlist.Transport.
func (s *screen) StreamCh() <-chan net.Conn { return s.streams }

// DialTimeout implements memberlist.Transport. The reply is checked like a request, but has no label.
func (s *screen) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := s.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return &screenedConn{Conn: conn, screen: s}, nil
}

// Shutdown implements memberlist.Transport. Further calls do nothing.
func (s *screen) Shutdown() (err error) {
	s.stop.Do(func() {
		close(s.stopping)
		err = s.Transport.Shutdown()
		close(s.stopped)
		s.loops.Wait()
	})
	return err
}

// screenedConn is a connection from which memberlist can read only the label and one admitted message. The check runs
// in Read, so memberlist's deadline limits it, memberlist logs a refusal, and a slow sender delays no other.
type screenedConn struct {
	net.Conn
	screen *screen
	// labelLeft is the number of bytes before the message.
	labelLeft int

	checked bool
	message bytes.Buffer
	refusal error
	// held is this connection's part of screen.memory.
	held atomic.Int64
}

// Read implements net.Conn.
func (c *screenedConn) Read(p []byte) (int, error) {
	if c.labelLeft > 0 {
		n, err := c.Conn.Read(p[:min(len(p), c.labelLeft)])
		c.labelLeft -= n
		return n, err
	}
	if !c.checked {
		c.checked, c.refusal = true, c.screen.admission.checkStream(recorder{bufio.NewReader(c.Conn), c})
	}
	if c.refusal != nil {
		return 0, c.refusal
	}
	return c.message.Read(p)
}

// Close implements net.Conn.
func (c *screenedConn) Close() error {
	c.screen.memory.Release(c.held.Swap(0))
	return c.Conn.Close()
}

// recorder appends all that is read from it to a connection's message, within the limits on memory.
type recorder struct {
	from *bufio.Reader
	to   *screenedConn
}

// Read implements io.Reader.
func (r recorder) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if r.to.message.Len()+n > maxStreamBytes {
		return 0, fmt.Errorf("the message has more than %d bytes", maxStreamBytes)
	}
	if !r.to.screen.memory.TryAcquire(int64(n)) {
		return 0, fmt.Errorf("the messages of all gossip connections have more than %d bytes", maxHeldBytes)
	}
	r.to.held.Add(int64(n))
	r.to.message.Write(p[:n])
	return n, err
}
