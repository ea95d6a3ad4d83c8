package main

import (
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// This file finds out how a shell has connected the standard streams.

// statOf returns nil if a stream is closed.
func statOf(stream *os.File) fs.FileInfo {
	info, _ := stream.Stat()
	return info
}

func isPipe(info fs.FileInfo) bool {
	return info != nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
}

// ownInput reports whether an input was connected to this process alone. The commands of a loop share theirs with the
// shell. If that can't be found out, it counts as shared.
func ownInput(in fs.FileInfo) bool {
	parent, err := os.Stat(fmt.Sprintf("/proc/%d/fd/0", os.Getppid()))
	return err == nil && !os.SameFile(in, parent)
}

// readerLeft reports whether the reader of a pipe has closed it, or does so within a moment.
func readerLeft(pipe *os.File) bool {
	const moment = 20                                                // milliseconds
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(pipe.Fd())}}, moment) // without events, it reports only errors
	return n > 0
}
