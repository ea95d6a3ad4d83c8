package socket

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// LimitUnacknowledged makes the kernel end a TCP connection whose data has not been acknowledged within a time. Without
// that, it tries for a quarter of an hour, with pauses that grow to two minutes. Any other connection is left alone.
func LimitUnacknowledged(nc net.Conn, limit time.Duration) {
	tcp, ok := TCP(nc)
	if !ok {
		return
	}
	// After an error, the connection has the kernel's limit.
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
	}
}
