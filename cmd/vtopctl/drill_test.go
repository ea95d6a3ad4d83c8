package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill"
)

// In a pipe, a drill prints each event and a periodic status line. On a terminal, it updates the last line in place.
func TestDrillLines(t *testing.T) {
	snap := func(s time.Duration) drill.Snapshot {
		return drill.Snapshot{Elapsed: s, Duration: time.Minute, Acked: 480, P99MS: 12, Total: 960, Faults: 1,
			Phase: "healing", Leases: "n1:2"}
	}
	var out bytes.Buffer
	l := &drillLines{out: &out}
	for s := range 25 {
		l.Tick(snap(time.Duration(s) * time.Second))
	}
	l.Event("fault 1: kill -9 of n1")
	l.close()
	if got := strings.Count(out.String(), "480/s"); got != 2 {
		t.Errorf("%d lines in 25 seconds, want 2:\n%s", got, out.String())
	}
	if strings.Contains(out.String(), "\x1b") || !strings.Contains(out.String(), "fault 1: kill -9 of n1\n") {
		t.Errorf("piped: %q", out.String())
	}
	out.Reset()
	l = &drillLines{out: &out, live: true}
	l.Tick(snap(time.Second))
	l.Event("fault 1: kill -9 of n1")
	l.Tick(snap(2 * time.Second))
	l.close()
	if got := strings.Count(out.String(), "\r\x1b[K"); got != 2 ||
		!strings.Contains(out.String(), "\r\x1b[Kfault 1: kill -9 of n1\n") {
		t.Errorf("on a terminal: %q", out.String())
	}
}
