package kafka

import (
	"net"

	"golang.org/x/sys/unix"
)

// unsentBytes limits what the kernel keeps for a client that does not read. Otherwise that is 4 MiB for each socket,
// and all sockets of the machine share one limit. Bytes in transit don't count, so distant clients stay fast.
const unsentBytes = 256 << 10

func limitUnsent(nc net.Conn) {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return
	}
	// After an error, the connection works without the limit.
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytes)
		})
	}
}

// allDelivered reports whether the client's machine has acknowledged every byte.
func allDelivered(tcp *net.TCPConn) (all bool) {
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			queued, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
			all = err == nil && queued == 0
		})
	}
	return all
}
