package main

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"runtime"
	"strings"
	"time"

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

// seesParents is false on systems without /proc. There, ownInput takes a pipe into this process for a loop's.
var seesParents = runtime.GOOS == "linux"

// ownInput reports whether an input was connected to this process alone. The commands of a loop share theirs with the
// shell. A wrapper such as timeout, whose arguments end with ours, counts as this process. If /proc does not show the
// parent, the input counts as shared.
func ownInput(in fs.FileInfo) bool {
	// dash shares even the file of one command. But a loop would have read from it.
	if at, err := os.Stdin.Seek(0, io.SeekCurrent); err == nil && at == 0 && in.Mode().IsRegular() {
		return true
	}
	ours := []byte("\x00" + strings.Join(os.Args[1:], "\x00") + "\x00")
	for dir := fmt.Sprint("/proc/", os.Getppid()); seesParents; {
		args, _ := os.ReadFile(dir + "/cmdline") // after an error, the process is no wrapper
		status, _ := os.ReadFile(dir + "/status")
		above := parentID.FindSubmatch(status)
		if above == nil || !bytes.HasSuffix(args, ours) {
			parent, err := os.Stat(dir + "/fd/0")
			return err == nil && !os.SameFile(in, parent)
		}
		dir = "/proc/" + string(above[1])
	}
	return false
}

var parentID = regexp.MustCompile(`(?m)^PPid:\s+(\d+)`)

// readerLeft reports whether the reader of a pipe has closed it, or does so within a moment.
func readerLeft(pipe *os.File) bool {
	const moment = 20 * time.Millisecond
	return readerLeftWithin(pipe, moment)
}

func readerLeftWithin(pipe *os.File, wait time.Duration) bool {
	// Linux reports a closed pipe in any case, but macOS watches only descriptors that have an event.
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLHUP}}, int(wait.Milliseconds()))
	return n > 0
}
