package main

import (
	"context"
	"os"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

var verdicts = map[string]records.Verdict{"accept": records.Accept, "release": records.Release,
	"reject": records.Reject}

// checkQueue refuses the flags that a queue cannot follow. It comes after parseFilter.
func (f *consumeFlags) checkQueue(cmd *cobra.Command) error {
	q, changed := &f.query, cmd.Flags().Changed
	switch {
	case !f.queue && changed("ack"):
		return usagef("--ack needs --queue: a consumer group commits offsets instead")
	case !f.queue:
		return nil
	case q.Group == "":
		return usagef("--queue needs --group, the id of the share group")
	case q.Peek:
		return usagef("--no-commit does not work with --queue, where each delivery counts: read without --group")
	case q.Range != records.AnyRange:
		return usagef("a queue assigns the ranges to its members: name only the topic")
	case q.Filter.Selects() || changed("filter"):
		return usagef("a search does not work with --queue, because the other records would use up their deliveries: " +
			"search without --group")
	case changed("isolation-level"):
		return usagef("--isolation-level does not work with --queue: the group's share.isolation.level applies")
	case q.Follow && verdicts[f.ack] == records.Release:
		return usagef("--ack release does not work with --follow: the records would return until they are given up")
	}
	for _, flag := range []string{"from", "until", "offset", "last", "from-beginning"} {
		if changed(flag) {
			return usagef("--%s does not work with --queue, because the group chooses the records: vtopctl group "+
				"offsets reset moves it", flag)
		}
	}
	q.Ack = verdicts[f.ack]
	return nil
}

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
