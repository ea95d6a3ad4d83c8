// Package pipe finds out whether the reader of a pipe has got to the end of what was written.
//
// A successful write does not say that, and neither does an empty pipe: head reads all that it finds, prints one line
// and exits. But a reader that returns for the last line has dealt with all lines before it. So a Writer holds the last
// line back until the pipe is empty.
package pipe

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// heldBytes is how much a Writer holds back. A longer last line is split.
const heldBytes = 8 << 10

// Writer writes lines to a pipe or a socket.
type Writer struct {
	ctx       context.Context
	file      *os.File
	socket    bool
	delimiter []byte
	held      []byte
	// sent counts the bytes that have gone into the pipe since the last successful Flush.
	sent int64
	// err is the first failure. All later calls return it.
	err error
}

// NewWriter returns nil if the file is no pipe or socket. delimiter ends a line, and ctx ends the wait for a reader.
func NewWriter(ctx context.Context, file *os.File, delimiter []byte) *Writer {
	info, err := file.Stat()
	if err != nil || info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) == 0 {
		return nil
	}
	return &Writer{ctx: ctx, file: file, socket: info.Mode()&fs.ModeSocket != 0, delimiter: delimiter}
}

// Write implements io.Writer.
func (w *Writer) Write(data []byte) (int, error) {
	surplus := max(0, len(w.held)+len(data)-heldBytes)
	old := min(surplus, len(w.held))
	w.send(w.held[:old])
	w.send(data[:surplus-old])
	w.held = append(append(w.held[:0], w.held[old:]...), data[surplus-old:]...)
	if w.err != nil {
		return 0, w.err
	}
	return len(data), nil
}

// Flush waits until the reader has taken the last line. It returns syscall.EPIPE if the reader leaves before that, or
// if it has left and nothing was written since the last call.
func (w *Writer) Flush() error {
	if len(w.held) == 0 || w.err != nil {
		if w.poll() != 0 {
			w.err = syscall.EPIPE
		}
		return w.err
	}
	rest, last := w.cutLastLine(w.held)
	w.send(rest)
	if w.drain(); len(rest) == 0 && w.sent > 0 && w.err != nil && w.ctx.Err() != nil {
		_, _ = w.file.Write(last) // the reader has the start of this line, and must not take that for all of it
	}
	w.send(last)
	if w.drain(); w.err == nil {
		w.sent = 0
	}
	w.held = w.held[:0]
	return w.err
}

// PartlyRead reports whether the reader has left, and had taken some of what was written since the last successful
// Flush. A closed socket does not show that, so there it counts only for a long output.
func (w *Writer) PartlyRead() bool {
	return errors.Is(w.err, syscall.EPIPE) && w.sent > unreadBytes(w.file, w.socket) && (!w.socket || w.sent > heldBytes)
}

// cutLastLine splits at the end of a line, so that the short lines of several writers to one pipe stay whole. Without a
// delimiter, each byte is a line.
func (w *Writer) cutLastLine(data []byte) (rest, line []byte) {
	end := max(0, len(data)-max(1, len(w.delimiter)))
	if at := bytes.LastIndex(data[:end], w.delimiter); at >= 0 {
		return data[:at+len(w.delimiter)], data[at+len(w.delimiter):]
	}
	return nil, data
}

func (w *Writer) send(data []byte) {
	if w.err == nil && len(data) > 0 {
		n, err := w.file.Write(data)
		if w.sent, w.err = w.sent+int64(n), err; errors.Is(err, syscall.ECONNRESET) {
			w.err = syscall.EPIPE
		}
	}
}

// drain waits until the pipe is empty.
func (w *Writer) drain() {
	const shortest, longest = 10 * time.Microsecond, 20 * time.Millisecond
	for wait := shortest; w.err == nil; wait = min(wait+wait/2, longest) {
		left := w.poll() != 0 // first, because the reader may take the rest and leave
		switch unread := unreadBytes(w.file, w.socket); {
		case left && unread > 0, w.socket && w.poll()&unix.POLLERR != 0: // a closed socket drops what is unread
			w.err = syscall.EPIPE
		case unread == 0:
			return
		case wait == longest && w.ctx.Err() != nil:
			w.err = w.ctx.Err()
		default:
			_, _ = unix.Select(0, nil, nil, nil, new(unix.NsecToTimeval(int64(wait)))) // time.Sleep takes a millisecond
		}
	}
}

// poll returns the events of a reader that has left, or else 0.
func (w *Writer) poll() int16 {
	// Linux reports a closed pipe in any case, but macOS watches only descriptors that have an event.
	fds := []unix.PollFd{{Fd: int32(w.file.Fd()), Events: unix.POLLHUP}}
	_, _ = unix.Poll(fds, 0) // an error leaves no event
	return fds[0].Revents
}
