//go:build !race

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// mostBytes limits one system call, because the runtime cannot interrupt it for a garbage collection.
const mostBytes = 1 << 20

// Direct wraps a TCP connection, and returns any other unchanged.
func Direct(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nc
	}
	c := &conn{TCPConn: tcp, raw: raw}
	c.in.try, c.out.try = c.in.read, c.out.write
	return c
}

type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

func (c *conn) Unwrap() net.Conn { return c.TCPConn }

// transfer is the current call in one direction. It is a field, and not a closure, so that a call allocates nothing.
type transfer struct {
	mu    sync.Mutex
	try   func(fd uintptr) (done bool)
	bytes []byte
	n     int
	errno syscall.Errno
}

// call moves some of the remaining bytes.
func (t *transfer) call(trap, fd uintptr) {
	rest := t.bytes[t.n:min(t.n+mostBytes, len(t.bytes))]
	for {
		n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&rest[0])), uintptr(len(rest)))
		if t.errno = errno; errno == 0 {
			t.n += int(n)
		}
		if errno != syscall.EINTR {
			return
		}
	}
}

func (t *transfer) read(fd uintptr) bool {
	t.call(syscall.SYS_READ, fd)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) bool {
	for t.errno = 0; t.n < len(t.bytes) && t.errno == 0; {
		t.call(syscall.SYS_WRITE, fd)
	}
	return t.errno != syscall.EAGAIN
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	n, err := c.run(&c.in, "read", syscall.RawConn.Read, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Write(p)
	}
	return c.run(&c.out, "write", syscall.RawConn.Write, p)
}

// run returns the same errors as package net.
func (c *conn) run(t *transfer, op string, wait func(syscall.RawConn, func(uintptr) bool) error,
	p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bytes, t.n, t.errno = p, 0, 0
	err := wait(c.raw, t.try)
	t.bytes = nil
	if err == nil && t.errno == 0 {
		return t.n, nil
	}
	if waited, ok := errors.AsType[*net.OpError](err); ok {
		err = waited.Err
	} else if err == nil {
		err = os.NewSyscallError(op, t.errno)
	}
	return t.n, &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
