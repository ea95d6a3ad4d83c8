package main

import (
	"os"
	"runtime/debug"
	"syscall"
)

// abortOnCrash makes a panic or a fatal error of the Go runtime, such as a failed allocation, end the process with a
// signal. By default Go exits with code 2, and supervisors don't restart vtopd after that code.
//
// The signal would write a core file with records and keys in it, so core files are off unless the operator has set
// GOTRACEBACK=crash.
func abortOnCrash() {
	debug.SetTraceback("crash")
	var core syscall.Rlimit
	if os.Getenv("GOTRACEBACK") != "crash" && syscall.Getrlimit(syscall.RLIMIT_CORE, &core) == nil {
		core.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &core) // a process may always lower its own limit
	}
	if os.Getpid() == 1 {
		makeAbortFatal()
	}
}
