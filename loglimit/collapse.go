package loglimit

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// collapseFor is how long duplicates of a line are suppressed.
	collapseFor = time.Minute
	// collapseGrace is the additional time to wait for another duplicate, which can then carry the count.
	collapseGrace = 10 * time.Second
	// collapseLines bounds the lines that are remembered.
	collapseLines = 1000
)

// Collapse is the output of a node's log. It counts a line instead of writing it if a line with the same message and
// fields was written less than a minute ago. After that minute, the count is written with the next duplicate, or
// before the next other line. Debug lines are suppressed only if they are noisy: see NewCollapse. It is
// safe for concurrent use.
type Collapse struct {
	out   io.Writer
	json  bool
	now   func() time.Time
	noisy func(line []byte) (key string, ok bool)

	mu sync.Mutex
	// recent indexes the lines of the last minute by their text. order has the same lines, oldest first.
	recent map[string]*loggedLine
	order  []*loggedLine
}

// loggedLine is a line that was written.
type loggedLine struct {
	words string
	at    time.Time
	// last is the newest suppressed duplicate; times is the number of suppressed duplicates.
	last  []byte
	times int
}

// NewCollapse returns a Collapse that writes to out. json says whether the lines are JSON. noisy recognises lines
// that a library repeats with varying fields, and returns the key that duplicates share. Call Flush at the end.
func NewCollapse(out io.Writer, json bool, now func() time.Time, noisy func(line []byte) (string, bool)) *Collapse {
	return &Collapse{out: out, json: json, now: now, noisy: noisy, recent: map[string]*loggedLine{}}
}

// Write implements io.Writer, for output that has no level.
func (c *Collapse) Write(p []byte) (int, error) { return c.LevelWrite(hclog.NoLevel, p) }

// LevelWrite implements hclog.LevelWriter: p is one line.
func (c *Collapse) LevelWrite(level hclog.Level, p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	words, noisy := c.words(p)
	if !noisy && (level == hclog.Debug || level == hclog.Trace) {
		c.forgetLocked(now, collapseLines)
		return c.out.Write(p)
	}
	s := c.recent[words]
	if s != nil && now.Sub(s.at) < collapseFor {
		s.last, s.times = append(s.last[:0], p...), s.times+1
		return len(p), nil
	}
	line := p
	if s != nil && s.times > 0 {
		line = c.counted(p, s.times+1) // this one is a repeat, too
	}
	if s != nil {
		delete(c.recent, words)
		c.order = slices.DeleteFunc(c.order, func(o *loggedLine) bool { return o == s })
	}
	c.forgetLocked(now, collapseLines-1)
	s = &loggedLine{words: words, at: now}
	c.recent[words], c.order = s, append(c.order, s)
	if _, err := c.out.Write(line); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes the counts of all suppressed lines.
func (c *Collapse) Flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked(c.now(), 0)
}

// forgetLocked removes expired lines, and the oldest lines above the limit. It writes their repeat counts.
func (c *Collapse) forgetLocked(now time.Time, limit int) {
	for len(c.order) > 0 && (len(c.order) > limit || now.Sub(c.order[0].at) >= collapseFor+collapseGrace) {
		s := c.order[0]
		c.order = c.order[1:]
		delete(c.recent, s.words)
		if s.times > 0 {
			_, _ = c.out.Write(c.counted(s.last, s.times))
		}
	}
}

// stamp precedes the time in a JSON line. It can't occur inside a string, where quotes are escaped.
var stamp = []byte(`"@timestamp":"`)

// words returns the text that duplicates of a line have in common: usually the line without its timestamp.
func (c *Collapse) words(p []byte) (words string, noisy bool) {
	if key, noisy := c.noisy(p); noisy {
		return key, true
	}
	if !c.json {
		_, after, _ := bytes.Cut(p, []byte(" "))
		return string(after), false
	}
	before, after, _ := bytes.Cut(p, stamp)
	_, after, _ = bytes.Cut(after, []byte(`"`))
	return string(before) + string(after), false
}

// counted adds the repeat count to a line.
func (c *Collapse) counted(p []byte, times int) []byte {
	line := bytes.TrimSuffix(p, []byte("\n"))
	if c.json {
		return fmt.Appendf(nil, "%s,\"repeated\":%d}\n", bytes.TrimSuffix(line, []byte("}")), times)
	}
	return fmt.Appendf(nil, "%s (repeated %d times)\n", line, times)
}
