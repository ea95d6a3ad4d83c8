package pipe

import (
	"os"

	"golang.org/x/sys/unix"
)

// unreadBytes returns how much the reader has not taken yet, or 0 if that is unknown.
func unreadBytes(file *os.File, socket bool) int64 {
	request := uint(unix.TIOCINQ) // also known as FIONREAD
	if socket {
		request = unix.TIOCOUTQ
	}
	n, _ := unix.IoctlGetUint32(int(file.Fd()), request)
	return int64(n)
}
