package socket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

// pair returns both ends of a new TCP connection.
func pair(t testing.TB) (near, far *net.TCPConn) {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if near, err = net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	if far, err = listener.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return near, far
}

func TestDirect_IsAConn(t *testing.T) {
	nettest.TestConn(t, func() (_, _ net.Conn, stop func(), _ error) {
		near, far := pair(t)
		return Direct(near), Direct(far), func() { _, _ = near.Close(), far.Close() }, nil
	})
}

func TestDirect_FailsLikePackageNet(t *testing.T) {
	ports := regexp.MustCompile(`:\d+`)
	reset := func(near net.Conn, far *net.TCPConn) { _, _ = far.SetLinger(0), far.Close() }
	for name, fault := range map[string]func(near net.Conn, far *net.TCPConn){
		"deadline": func(near net.Conn, _ *net.TCPConn) { _ = near.SetDeadline(time.Unix(1, 0)) },
		"closed":   func(near net.Conn, _ *net.TCPConn) { _ = near.Close() },
		"reset":    reset,
	} {
		outcome := func(wrap func(net.Conn) net.Conn) string {
			tcp, far := pair(t)
			near := wrap(tcp)
			fault(near, far)
			_, readErr := near.Read(make([]byte, 1))
			_, writeErr := near.Write(make([]byte, 1))
			return ports.ReplaceAllString(errors.Join(readErr, writeErr).Error(), "")
		}
		if got, want := outcome(Direct), outcome(func(nc net.Conn) net.Conn { return nc }); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// A caller continues an interrupted write after the bytes that it reports.
func TestDirect_CountsTheBytesOfAnInterruptedWrite(t *testing.T) {
	tcp, far := pair(t)
	near, sent := Direct(tcp), make([]byte, 64<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	_ = near.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	n, err := near.Write(sent)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("wrote %d bytes with error %v, want a timeout", n, err)
	}
	_ = near.SetWriteDeadline(time.Time{})
	go func() {
		defer near.Close()
		_, _ = near.Write(sent[n:]) // the reader notices an error
	}()
	if got, err := io.ReadAll(Direct(far)); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("read %d bytes with error %v, want the %d that were sent", len(got), err, len(sent))
	}
}

func TestDirect_AllocatesNothing(t *testing.T) {
	tcp, other := pair(t)
	near, far, p := Direct(tcp), Direct(other), make([]byte, 1)
	allocations := testing.AllocsPerRun(100, func() {
		_, writeErr := near.Write(p)
		if _, err := far.Read(p); err != nil || writeErr != nil {
			t.Fatal(err, writeErr)
		}
	})
	if allocations > 0 {
		t.Errorf("got %v allocations for a write and a read, want 0", allocations)
	}
}

func TestTCP(t *testing.T) {
	tcp, _ := pair(t)
	for _, nc := range []net.Conn{tcp, Direct(tcp)} {
		if got, ok := TCP(nc); !ok || got != tcp {
			t.Errorf("TCP(%T) does not return the connection", nc)
		}
	}
	pipe, _ := net.Pipe()
	if _, ok := TCP(Direct(pipe)); ok {
		t.Error("a pipe counts as a TCP connection")
	}
}
