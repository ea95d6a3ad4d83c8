package transport

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/internal/base/socket"
)

func unacknowledgedLimit(t *testing.T, c net.Conn) time.Duration {
	t.Helper()
	tcp, _ := socket.TCP(c.(*conn).raw)
	raw, err := tcp.SyscallConn()
	must(t, err)
	var millis int
	must(t, raw.Control(func(fd uintptr) {
		millis, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	}))
	must(t, err)
	return time.Duration(millis) * time.Millisecond
}

// With such a limit, Linux also ends an idle connection after one lost keep-alive probe. That must not fail a restore.
func TestDial_OnlyStreamsEndWhenPacketsAreLost(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		s, a, b := pair(t, w, Replication, mirror(t))
		if got := unacknowledgedLimit(t, s.c); got != WriteTimeout {
			t.Errorf("a stream has the limit %s, want %s", got, WriteTimeout)
		}
		call, err := a.dialer.dial(limit(t), b.target(), alpnHTTP)
		must(t, err)
		if got := unacknowledgedLimit(t, call); got != 0 {
			t.Errorf("a connection for calls has the limit %s, want that of the kernel", got)
		}
	})
}
