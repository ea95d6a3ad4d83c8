package volume

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// orderVariable has the order of a process that is a model.
const orderVariable = "VTOP_VOLUME_MODEL"

type order struct {
	Base   string
	Limits Limits
}

// Main runs the model and exits, if this process was started as one.
//
// The model closes its standard output when it is ready, or writes there why it cannot start. It removes the volume
// when its standard input ends, so also if its parent is killed.
func Main() {
	text := os.Getenv(orderVariable)
	if text == "" {
		return
	}
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	var o order
	var d *device
	err := json.Unmarshal([]byte(text), &o)
	if err == nil {
		d, err = mountDevice(o.Base, o.Limits)
	}
	if err != nil {
		fmt.Print(err)
		os.Exit(0)
	}
	_ = os.Stdout.Close()
	released := make(chan struct{})
	go func() {
		defer close(released)
		_, _ = io.Copy(io.Discard, os.Stdin)
		release(o.Base)
	}()
	tuneThread()
	if err := d.serve(); err != nil {
		fmt.Fprintln(os.Stderr, "the model of a volume failed:", err)
		os.Exit(1)
	}
	<-released
	os.Exit(0)
}

// tuneThread makes the calling thread behave like a device as far as the machine allows.
func tuneThread() {
	// This lets the runtime's monitor thread wake up less often. It fails in a build with cgo.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(time.Millisecond), 0)
	runtime.LockOSThread()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	// A device does not wait for a CPU, or for the writeback that it has to serve itself.
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), -20)
	_ = unix.Prctl(unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0)
}
