// Package loglimit has the filters that keep repeated lines from filling the log:
//
//   - ByAddress is for lines that remote hosts cause. An attacker can open thousands of connections per second, but
//     only the first refused one is worth a log line.
//   - Repeats is for a loop that retries, and warns after each attempt.
//   - Collapse is the output of the complete log. It counts the duplicates that remain, and those of libraries.
package loglimit

import (
	"fmt"
	"io"
	"log"
	"net"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// interval is the time between two lines with the same message about the same address.
	interval = time.Minute
	// maxEntries limits the table. When it is full, all further addresses are counted together.
	maxEntries = 256
)

// ByAddress logs the first message about a remote address immediately and counts the following ones. Once a minute it
// logs the newest of them, with their number in the field "repeated". Ports are ignored, because each connection of a
// host has another port.
//
// Different messages are counted separately, so messages must be constant phrases. It is safe for concurrent use.
type ByAddress struct {
	log   hclog.Logger
	lines io.Writer

	// mu is held while a line is written, so that no line is written after Close has returned. The logger has such a
	// lock, too.
	mu      sync.Mutex
	entries map[key]*entry
	closed  bool
}

type key struct{ host, msg string }

// entry exists from the first line about an address until a minute passes without another one.
type entry struct {
	timer    *time.Timer
	repeated int
	write    func(repeated int) // logs the newest message that was only counted
}

// New returns a ByAddress that writes to log. Call Close when it is no longer needed.
func New(log hclog.Logger) *ByAddress {
	return &ByAddress{
		log: log, lines: log.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true}), entries: map[key]*entry{},
	}
}

// Log logs or counts one message about remote, which is host:port. It adds the field "remote" to args, unless remote
// is empty.
func (b *ByAddress) Log(level hclog.Level, remote, msg string, args ...any) {
	fields := slices.Clone(args)
	if remote != "" {
		fields = append([]any{"remote", remote}, args...)
	}
	b.count(key{hostOf(remote), msg}, func(repeated int) {
		if repeated > 0 {
			fields = append(fields, "repeated", repeated)
		}
		b.log.Log(level, msg, fields...)
	})
}

// StandardLogger returns a logger for libraries that log plain text about remote addresses. A line with an IP address
// and port is counted for that address, whatever its text; other lines are written unchanged.
func (b *ByAddress) StandardLogger() *log.Logger { return log.New(lineWriter{b}, "", 0) }

type lineWriter struct{ b *ByAddress }

var addressInText = regexp.MustCompile(`\[[0-9a-fA-F:.]+(%\w+)?\]:\d+|\b\d+\.\d+\.\d+\.\d+:\d+`)

// Write implements io.Writer. The log package calls it once for each line.
func (w lineWriter) Write(p []byte) (int, error) {
	remote := addressInText.Find(p)
	if remote == nil {
		return w.b.lines.Write(p)
	}
	text := string(p[:len(p)-1])
	w.b.count(key{host: hostOf(string(remote))}, func(repeated int) {
		if repeated > 0 {
			text = fmt.Sprintf("%s repeated=%d", text, repeated)
		}
		_, _ = io.WriteString(w.b.lines, text+"\n") // there is no other place to report a log that cannot be written
	})
	return len(p), nil
}

func (b *ByAddress) count(k key, write func(repeated int)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	if b.entries[k] == nil && len(b.entries) >= maxEntries {
		k.host = "" // all other addresses
	}
	if e := b.entries[k]; e != nil {
		e.repeated, e.write = e.repeated+1, write
		return
	}
	write(0)
	e := new(entry)
	e.timer = time.AfterFunc(interval, func() { b.expire(k, e) })
	b.entries[k] = e
}

// expire runs a minute after the last line of an entry.
func (b *ByAddress) expire(k key, e *entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
	case e.repeated == 0:
		delete(b.entries, k)
	default:
		e.write(e.repeated)
		e.repeated, e.write = 0, nil
		e.timer.Reset(interval)
	}
}

// Close writes the counts that are outstanding. Nothing is written after it returns.
func (b *ByAddress) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.entries {
		e.timer.Stop()
		if e.repeated > 0 {
			e.write(e.repeated)
		}
	}
	clear(b.entries)
	b.closed = true
}

func hostOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	return host
}

// repeatEvery is the time between two equal warnings of Repeats.
const repeatEvery = 15 * time.Second

// Repeats is the log of a loop that retries. It writes a new warning immediately, and the same one again at most every
// 15 seconds. It belongs to one goroutine.
type Repeats struct {
	log  hclog.Logger
	last string
	at   time.Time
}

// NewRepeats returns a Repeats that writes to log.
func NewRepeats(log hclog.Logger) *Repeats { return &Repeats{log: log} }

// Warn logs a warning unless it repeats the previous one. Only the text and the fields of type string are compared.
func (r *Repeats) Warn(text string, args ...any) {
	key := text
	for _, a := range args {
		if s, ok := a.(string); ok {
			key += "\x00" + s
		}
	}
	if key == r.last && time.Since(r.at) < repeatEvery {
		return
	}
	r.last, r.at = key, time.Now()
	r.log.Warn(text, args...)
}
