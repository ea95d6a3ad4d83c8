package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// unreadBytes returns how much of a pipe its reader has not taken yet, or 0 if that is unknown.
func unreadBytes(pipe *os.File) int {
	n, _ := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ) // also known as FIONREAD
	return int(n)
}
