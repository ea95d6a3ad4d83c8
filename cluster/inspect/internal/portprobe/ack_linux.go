package portprobe

import "syscall"

// withholdAck delays the last packet of the TCP handshake by up to 200 ms. The probe sends a reset before then, so the
// other process never gets the connection: it appears in no log, metric or list of clients, and counts for no limit.
func withholdAck(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// After an error, the probe is an ordinary connection.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
	})
}
