package main

import (
	"context"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

// pipeSink is a records.Sink for a pipe, whose Flush waits until the reader has taken everything. Otherwise a queue
// would finish all records that fit into the pipe, although head or a worker that crashes never reads them.
type pipeSink struct {
	records.Sink
	ctx  context.Context
	pipe *os.File
	// written says that the reader may not have taken the last record.
	written bool
}

// Flush implements records.Sink. It also fails if the reader has left an empty pipe.
func (p *pipeSink) Flush() error {
	if err := p.Sink.Flush(); err != nil {
		return err
	}
	const shortest, longest = 10 * time.Microsecond, 20 * time.Millisecond
	for pause := shortest; ; pause = min(pause+pause/2, longest) {
		left := readerLeftWithin(p.pipe, 0) // first, because the reader may take the rest and leave
		switch unread := unreadBytes(p.pipe); {
		case left && (unread > 0 || !p.written):
			return syscall.EPIPE
		case unread == 0:
			p.written = false
			return nil
		case pause == longest && p.ctx.Err() != nil:
			return p.ctx.Err()
		}
		_, _ = unix.Select(0, nil, nil, nil, new(unix.NsecToTimeval(int64(pause)))) // time.Sleep takes a millisecond
	}
}

// Write implements records.Sink.
func (p *pipeSink) Write(r *records.Record) error {
	p.written = true
	return p.Sink.Write(r)
}
