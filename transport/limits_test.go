package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/peerpb"
)

// raw is a TCP connection of an unknown peer.
func raw(t *testing.T, addr net.Addr) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr.String())
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	deadline, _ := limit(t).Deadline()
	must(t, c.SetDeadline(deadline))
	return c
}

// closedByPeer reads until the other side closes the connection, and returns what it has read.
func closedByPeer(t *testing.T, c net.Conn) string {
	t.Helper()
	var said bytes.Buffer
	_, err := io.Copy(&said, c)
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		t.Fatal("connection was not closed")
	}
	return said.String()
}

// growth returns how many bytes were allocated while f ran, including garbage.
func growth(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// hello returns a valid hello of a real node.
func hello(t *testing.T, p Purpose) []byte {
	t.Helper()
	var b bytes.Buffer
	preamble := preambleStream
	if p == peerpb.Purpose_PURPOSE_RAFT {
		preamble = preambleRaft
	}
	must(t, writeMessage(&b, preamble, helloOf(Self{Name: "a", Cluster: clusterA}, Target{}, p)))
	return b.Bytes()
}

// TestStrangers_GetNoMemory: a few bytes never make the node allocate much memory (S1), for example with a length of 2
// GiB.
func TestStrangers_GetNoMemory(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA)
	b.handle(&echo{})
	b.serve(Replication, mirror(t))
	frame := func(length uint32) []byte {
		return binary.BigEndian.AppendUint32(append(hello(t, Replication), byte(FrameAppend)), length)
	}
	call := "POST /vtop.peer.v1.PeerService/Propose HTTP/1.1\r\nHost: b\r\nContent-Type: " +
		"application/proto\r\nConnect-Protocol-Version: 1\r\n"
	from := fmt.Sprintf("Vtop-Protocol: 1\r\nVtop-From: a\r\nVtop-Generation: 0\r\nVtop-Incarnation: "+
		"0\r\nVtop-Cluster: %s\r\n", clusterA)
	rows := map[string][]byte{
		"hello of 2 GiB":                 []byte(preambleStream + "\x7f\xff\xff\xff"),
		"hello of 4 GiB":                 []byte(preambleRaft + "\xff\xff\xff\xff"),
		"hello that is no message":       []byte(preambleRaft + "\x00\x00\x00\x04\xff\xff\xff\xff"),
		"hello with a huge field":        []byte(preambleStream + "\x00\x00\x00\x06\x12\xff\xff\xff\xff\x07"),
		"frame of 2 GiB":                 frame(1<<31 - 1),
		"frame of 4 GiB":                 frame(1<<32 - 1),
		"frame just above the cap":       frame(maxBulk + 1),
		"control frame of 64 MiB":        append(hello(t, Replication), byte(FrameFollow), 4, 0, 0, 0),
		"frame at the cap, cut":          frame(maxBulk),
		"tls hello":                      []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"),
		"call of 2 GiB without a sender": []byte(call + "Content-Length: 2147483647\r\n\r\n"),
		"call of 2 GiB by a node":        []byte(call + from + "Content-Length: 2147483647\r\n\r\n"),
		"call of negative length":        []byte(call + from + "Content-Length: -1\r\n\r\n"),
		"headers without end":            []byte(call + strings.Repeat("X-Y: "+strings.Repeat("z", 1000)+"\r\n", 100)),
		"half a preamble":                []byte("VTOP"),
		"http of another kind":           []byte("GET / HTTP/1.1\r\nHost: b\r\nConnection: close\r\n\r\n"),
		"nothing, then hanging up":       nil,
		"kafka request":                  {0, 0, 0, 20, 0, 18, 0, 3, 0, 0, 0, 1, 0, 4, 't', 'e', 's', 't', 0, 0},
		"kafka request of 2 GiB":         {0x7f, 0xff, 0xff, 0xff, 0, 18, 0, 3, 0, 0, 0, 1},
		"chunked call without an end":    []byte(call + from + "Transfer-Encoding: chunked\r\n\r\n7fffffff\r\n"),
	}
	grown := growth(func() {
		for range 3 {
			for name, bytes := range rows {
				c := raw(t, b.Addr())
				_, _ = c.Write(bytes)             // the node may have closed it before the last byte
				_ = c.(*net.TCPConn).CloseWrite() // likewise
				said := closedByPeer(t, c)
				if strings.Contains(said, "200 OK") {
					t.Errorf("%s: answered %q", name, said)
				}
			}
		}
	})
	if grown > 64<<20 {
		t.Errorf("%d MiB allocated", grown>>20)
	}
	// Case: real nodes are not affected.
	_, err := Identify.CallAt(limit(t), a.client, b.target(), &peerpb.IdentifyRequest{})
	must(t, err)
}

// TestStrangers_LongFrameDisconnects: the node closes the connection although the peer keeps it open.
func TestStrangers_LongFrameDisconnects(t *testing.T) {
	w := newWorld(t, false)
	b := w.node("b", clusterA)
	refused := make(chan error, 1)
	b.serve(Replication, func(_ context.Context, s *Stream) {
		_, err := s.Recv()
		refused <- err
	})
	c := raw(t, b.Addr())
	_, err := c.Write(append(hello(t, Replication), byte(FrameAppend), 0x7f, 0xff, 0xff, 0xff))
	must(t, err)
	closedByPeer(t, c)
	if err := <-refused; !errors.Is(err, ErrFrameTooLarge) {
		t.Errorf("%v", err)
	}
}

// TestStrangers_IdleOnesAreEvicted: many silent connections do not keep a real node out.
func TestStrangers_IdleOnesAreEvicted(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), w.node("b", clusterA, func(o *Options) { o.MaxPending = 4 })
		b.handle(&echo{})
		var crowd []net.Conn
		for range 12 {
			crowd = append(crowd, raw(t, b.Addr()))
		}
		for _, c := range crowd[:8] {
			closedByPeer(t, c)
		}
		_, err := Identify.CallAt(limit(t), a.client, b.target(), &peerpb.IdentifyRequest{})
		must(t, err)
		if all, _ := b.open(); all > 6 {
			t.Errorf("%d connections are open", all)
		}
	})
}

func TestStrangers_CapOnConnections(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA, func(o *Options) { o.MaxConns, o.MaxPending = 2, 2 })
	serving := make(chan struct{})
	b.serve(Heartbeat, func(_ context.Context, s *Stream) {
		serving <- struct{}{}
		_, _ = s.Recv() // until it is closed
	})
	var open []*Stream
	for range 2 {
		s, err := a.dialer.DialStream(limit(t), b.target(), Heartbeat)
		must(t, err)
		<-serving
		open = append(open, s)
	}
	if _, err := a.dialer.DialStream(limit(t), b.target(), Heartbeat); !errors.Is(err, ErrCut) {
		t.Errorf("third connection of two: %v", err)
	}
	if all, pending := b.open(); all != 2 || pending != 0 {
		t.Errorf("%d connections are open, %d pending", all, pending)
	}
	for _, s := range open {
		must(t, s.Close())
	}
}

// TestStrangers_SlowOnesAreCut: connections that do not identify themselves within HandshakeTimeout are closed.
func TestStrangers_SlowOnesAreCut(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for HandshakeTimeout")
	}
	plain, secure := newWorld(t, false).node("b", clusterA), newWorld(t, true).node("b", clusterA)
	var conns []net.Conn
	for _, start := range []string{"", "VTOP", preambleStream, preambleRaft + "\x00\x00\x00\x20ab", "POST /vtop.peer.v1",
		"POST / HTTP/1.1\r\nHost: b\r\n"} {
		c := raw(t, plain.Addr())
		_, err := io.WriteString(c, start)
		must(t, err)
		conns = append(conns, c)
	}
	for _, start := range []string{"", "\x16\x03\x01\x02\x00\x01"} {
		c := raw(t, secure.Addr())
		_, err := io.WriteString(c, start)
		must(t, err)
		conns = append(conns, c)
	}
	for _, c := range conns {
		closedByPeer(t, c)
	}
}
