package main

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// statusEvery is the interval between status lines when the output is not a terminal.
const statusEvery = 10 * time.Second

// drillLines prints a line for each event. On a terminal, the last line shows the current status; otherwise the
// status is printed periodically.
type drillLines struct {
	live bool

	mu      sync.Mutex
	out     io.Writer
	printed time.Duration
	drawn   bool
}

// Event implements drill.Progress.
func (l *drillLines) Event(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wipe()
	fmt.Fprintln(l.out, text)
}

// Tick implements drill.Progress.
func (l *drillLines) Tick(s drill.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p99 := "?"
	if s.P99MS >= 0 {
		p99 = fmt.Sprintf("%.0fms", s.P99MS)
	}
	line := fmt.Sprintf("%s of %s  %d/s  p99 %s  %d acknowledged  %s  leases %s  %s", s.Elapsed.Round(time.Second),
		s.Duration, s.Acked, p99, s.Total, phrase.Counted(s.Faults, "fault"), orDash(s.Leases), s.Phase)
	switch {
	case l.live:
		l.wipe()
		fmt.Fprint(l.out, "\x1b[?7l"+line+"\x1b[?7h") // disable wrapping: wipe can clear only one line
		l.drawn = true
	case s.Elapsed >= l.printed+statusEvery:
		l.printed = s.Elapsed
		fmt.Fprintln(l.out, line)
	}
}

// wipe clears the status line.
func (l *drillLines) wipe() {
	if l.drawn {
		fmt.Fprint(l.out, "\r\x1b[K")
		l.drawn = false
	}
}

func (l *drillLines) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wipe()
	if l.live {
		fmt.Fprintln(l.out)
	}
}
