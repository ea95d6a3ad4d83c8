//go:build !linux

package portprobe

import "syscall"

// withholdAck does nothing: on other systems, a probe is an ordinary connection.
func withholdAck(_, _ string, _ syscall.RawConn) error { return nil }
