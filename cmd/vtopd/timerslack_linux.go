package main

import (
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

const (
	// timerSlack is how late the kernel may end a sleep of this process. Go's timers are about as precise.
	timerSlack = time.Millisecond
	// defaultTimerSlack is what Linux gives a process.
	defaultTimerSlack = 50 * time.Microsecond
)

// raiseTimerSlack saves CPU time on small requests. While a Go process works, the runtime's monitor thread sleeps in
// steps of 20 µs, which took a fifth of a node's CPU time. With more slack, it wakes up less often. A value that the
// operator has set is kept.
func raiseTimerSlack(log hclog.Logger) {
	now, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(now) != defaultTimerSlack {
		return
	}
	// The slack belongs to a thread, and the monitor thread is already running.
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	if errno != 0 {
		log.Info("cannot raise the timer slack, so small writes need more CPU: build vtopd with CGO_ENABLED=0",
			"error", errno)
	}
}
